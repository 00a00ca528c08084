package main

import (
	"context"
	_ "embed"
	"fmt"
	"strconv"
	"strings"
)

//go:embed sales.sql
var salesSchema string

func (p *postgres) storeSales(ctx context.Context) error {
	// VACUUM runs in no transaction, so each statement needs a call of its own. The checkpoint ends the background work of the load.
	for _, sql := range []string{salesSchema, fmt.Sprintf("CALL store_sales(%d, %d)", sales, sellers), "VACUUM ANALYZE sales", "CHECKPOINT"} {
		if _, err := p.query(sql); err != nil {
			return err
		}
	}
	return p.awaitStandbys(ctx)
}

// selectPage returns the statement for some columns of the page that begins at a sale.
func selectPage(columns, sale string) string {
	const format = "SELECT %s FROM sales WHERE seller = 's' || %[2]s %% %d AND state = '%s' " +
		"AND created >= sale_created(%[2]s) ORDER BY created LIMIT %[5]d;"
	return fmt.Sprintf(format, columns, sale, sellers, firstState, salesPerPage)
}

func (p *postgres) pageAt(_ context.Context, i int) (numbers []int, err error) {
	answer, err := p.query(selectPage("id", strconv.Itoa(i)))
	for id := range strings.FieldsSeq(answer) {
		n, _ := strconv.Atoi(id)
		numbers = append(numbers, n)
	}
	return numbers, err
}

func (p *postgres) changedSales(context.Context) (int, error) {
	answer, err := p.query("SELECT count(*) FROM sales WHERE state <> '" + firstState + "'")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(answer)
}

func (p *postgres) serveSales(ctx context.Context, _ *config, row, _ string, l load) (*result, error) {
	if row == rowSalesPage {
		return p.runScript(ctx, l, fmt.Sprintf("\\set sale random(0, %d)\n", pageStarts-1)+selectPage("*", ":sale"))
	}
	const change = "\\set sale random(0, %d)\n\\set state random(1, %d)\nUPDATE sales SET state = ('{%s}'::text[])[:state] WHERE id = :sale;"
	return p.runScript(ctx, l, fmt.Sprintf(change, sales-1, len(laterStates), strings.Join(laterStates, ",")))
}
