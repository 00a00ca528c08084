-- The orders of the rows with indexes. Each member of ringkv's records is a column. Texts compare by their bytes, as in ringkv.
CREATE TABLE sales (
	id int PRIMARY KEY, number text, seller text COLLATE "C", customer text COLLATE "C", state text COLLATE "C", total numeric,
	created timestamptz, due timestamptz, items json, note text
);
CREATE INDEX ON sales (seller, state, created);
CREATE INDEX ON sales (customer, total);
CREATE INDEX ON sales (state, due);

CREATE FUNCTION sale_created(id int) RETURNS timestamptz LANGUAGE sql IMMUTABLE RETURN to_timestamp(1798761600 + id); -- from 2027 on

CREATE PROCEDURE store_sales(sales int, sellers int) LANGUAGE sql AS $$
	INSERT INTO sales
	SELECT id, 'DE' || lpad(id::text, 10, '0'), 's' || id % sellers, 'c' || r % 100000, 'paid', r % 500 + (r % 100 * 0.01),
		sale_created(id), sale_created(id) + interval '48 hours',
		format('[{"article":"a%s","count":1},{"article":"a%s","count":2}]', r % 9973, r % 7919)::json, to_hex(r >> 7)
	FROM (SELECT id, hashint4(id) & 2147483647 AS r FROM generate_series(0, sales - 1) AS id) AS drawn;
$$;
