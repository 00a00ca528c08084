-- The tables of one trade, and its transactions. All update stocks in ascending order, so none deadlocks.
DROP TABLE IF EXISTS stocks, wallets, orders;
CREATE TABLE stocks (id int PRIMARY KEY, amount bigint NOT NULL CHECK (amount >= 0));
CREATE TABLE wallets (id int PRIMARY KEY, amount bigint NOT NULL CHECK (amount >= 0));
CREATE TABLE orders (id bigserial PRIMARY KEY, wallet int NOT NULL);

-- The planner would scan a small table, with all the dead versions of its rows.
CREATE OR REPLACE FUNCTION transfer(payer int, payee int) RETURNS void LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
	UPDATE stocks SET amount = amount + CASE id WHEN payer THEN -1 ELSE 1 END WHERE id = least(payer, payee);
	UPDATE stocks SET amount = amount + CASE id WHEN payer THEN -1 ELSE 1 END WHERE id = greatest(payer, payee);
END $$;

-- The articles must be sorted. Their stocks come last, so that they are locked for the shortest time.
CREATE OR REPLACE FUNCTION buy(buyer int, VARIADIC articles int[]) RETURNS void LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
	article int;
BEGIN
	INSERT INTO orders (wallet) VALUES (buyer);
	UPDATE wallets SET amount = amount - 1 WHERE id = buyer;
	FOREACH article IN ARRAY articles LOOP
		UPDATE stocks SET amount = amount - 1 WHERE id = article;
	END LOOP;
END $$;
