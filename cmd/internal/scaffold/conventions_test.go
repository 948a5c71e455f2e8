package scaffold

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func TestADraftFollowsTheConventionsOfExports(t *testing.T) {
	const customers, orders = "id,name,city\n1,Ann,Bonn\n2,Bob,Ulm\n3,Cy,Kiel\n", "id,customer_id,total\n1,1,9.5\n2,1,3\n"
	const fiveIDs = "id,v\n1,%d1\n2,%[1]d2\n3,%[1]d3\n4,%[1]d4\n5,%[1]d5\n"
	for name, tt := range map[string]struct {
		files      []string // names and contents
		want, rows string
	}{
		"Fivetran":             {[]string{"a.csv", "id,_FIVETRAN_DELETED\n1,False\n2,True\n"}, "\n    delete-when: _FIVETRAN_DELETED=True\n", "in:1"},
		"Airbyte":              {[]string{"a.csv", "id,_ab_cdc_deleted_at\n1,\n2,2026-03-01T00:00:00Z\n"}, "\n    delete-when: '_ab_cdc_deleted_at!='\n", "in:1"},
		"MySQL":                {[]string{"a.tsv", "id\tn\n1\t\\N\n2\t5\n"}, "\n    null-text: '\\N'\n", "in:2"},
		"decimal commas":       {[]string{"a.csv", "id;price\n1;19,99\n2;1.200,5\n"}, "\n    decimal-mark: comma\n", "in:2"},
		"three decimals":       {[]string{"a.csv", "id;price;weight\n1;19,99;1.250\n"}, "# decimal-mark: comma", "in:1"},
		"daily facts":          {[]string{"2026-03-01.csv", "id,shop,sold\n1,A,5\n2,B,6\n3,C,7\n", "2026-03-02.csv", "id,shop,sold\n1,A,8\n2,B,9\n3,C,2\n"}, "# newest: true", "in:6"},
		"a list beside them":   {[]string{"a.csv", "id;price;tag_ids\n1;19,99;3,10\n"}, "# decimal-mark: comma", "in:1"},
		"commas between cells": {[]string{"a.csv", "id,sizes\n1,\"38,40\"\n"}, "# decimal-mark: comma", "in:1"},
		"a moving window":      {[]string{"2026-03-01.csv", "id,v\n1,a\n2,b\n3,c\n4,d\n5,e\n", "2026-03-02.csv", "id,v\n2,b\n3,c\n4,d\n5,e\n6,f\n"}, "# newest: true", "in:10"},
		"commas and points":    {[]string{"a.csv", "id;price;rate\n1;19,99;1.5\n"}, "# decimal-mark: comma", "in:1"},
		"thousands":            {[]string{"a.csv", "id;n\n1;1,200\n"}, "\n    key: id\n    # snapshot", "in:1"},
		"a word for null":      {[]string{"a.csv", "id,n\n1,n/a\n2,5\n"}, "# null-text: 'n/a'", "in:2"},
		"mongoexport":          {[]string{"a.json", `{"_id":{"$oid":"a"}}` + "\n" + `{"_id":{"$oid":"b"}}` + "\n"}, "$oid", "in:2"},
		"daily exports":        {[]string{"2026-03-01.csv", customers, "2026-03-02.csv", customers + "4,Di,Hof\n"}, "\n    newest: true\n", "in:4"},
		"exports in folders":   {[]string{"2026-03-01/a.csv", customers, "2026-03-02/a.csv", customers}, "\n    newest: true\n", "in:3"},
		"ids of lines":         {[]string{"2026-03-01.csv", fmt.Sprintf(fiveIDs, 1), "2026-03-02.csv", fmt.Sprintf(fiveIDs, 2)}, keepsAll, "in:10"},
		"daily changes":        {[]string{"2026-03-01.csv", customers, "2026-03-02.csv", "id,name,city\n1,Ann,Hof\n7,Ed,Ulm\n8,Flo,Ulm\n"}, keepsAll, "in:6"},
		"a file per table":     {[]string{"customers.csv", customers, "orders.csv", orders}, "\n    topic: '*'\n", "customers:3 orders:2"},
		"a folder per table":   {[]string{"customers/1.csv", customers, "orders/1.csv", orders}, "\n    topic: '*'\n", "customers:3 orders:2"},
		"tables with own ids":  {[]string{"a.csv", customers, "b.csv", orders, "items.csv", "item_id,size\n1,2\n"}, "\n    key: item_id\n", "a:3 b:2 items:1"},
		"a series per table": {
			[]string{"customers_2026-03-01.csv", customers, "customers_2026-03-02.csv", customers, "orders_2026-03-01.csv", orders},
			"from: in/orders_*.csv\n", "customers:3 orders:2",
		},
		"exports by dt=DATE": {[]string{"dt=2026-03-01/a.csv", customers, "dt=2026-03-02/a.csv", customers}, "\n    newest: true\n", "in:3"},
		"regions with equal rows": {
			[]string{"r=1/dt=2026-03-01/a.csv", customers, "r=2/dt=2026-03-01/a.csv", customers}, keepsAll, "in:6",
		},
		"exports whose names repeat their date": {
			[]string{"2026/dt=2026-03-01/a_20260301.csv", customers, "2026/dt=2026-03-02/a_20260302.csv", customers}, "\n    newest: true\n", "in:3",
		},
		"shops without a date": {[]string{"shop=200101/a.csv", customers, "shop=200102/a.csv", customers}, keepsAll, "in:6"},
		"shifts of one day": {
			[]string{"day=shift1/dt=2026-03-01/a.csv", customers, "day=shift2/dt=2026-03-01/a.csv", customers}, keepsAll, "in:6",
		},
		"exports below their months": {
			[]string{"month=2026-03/dt=2026-03-31/a.csv", customers, "month=2026-04/dt=2026-04-01/a.csv", customers}, "\n    newest: true\n", "in:3",
		},
		"exports by their times": {
			[]string{"ts=20260301T020000Z/a.csv", customers, "ts=20260302T020000Z/a.csv", customers}, "\n    newest: true\n", "in:3",
		},
		"exports by month and day": {
			[]string{"year=2026/month=02/day=28/a.csv", customers, "year=2026/month=03/day=01/a.csv", customers}, "\n    newest: true\n", "in:3",
		},
		"parts of one table": {[]string{"north.csv", customers, "south.csv", "id,name,city\n9,Ed,Ulm\n"}, "\n    key: id\n", "in:4"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for file := range slices.Chunk(tt.files, 2) {
				path := filepath.Join("in", file[0])
				must(t, os.MkdirAll(filepath.Dir(path), 0o700))
				must(t, os.WriteFile(path, []byte(file[1]), 0o600))
			}
			text, rows := draftAndSync(t, Request{From: "in"})
			if got := fmt.Sprint(rows); !strings.Contains(text, tt.want) || got != "map["+tt.rows+"]" {
				t.Errorf("the tables have %s rows; want %s, and %q in the file", got, tt.rows, tt.want)
			}
		})
	}
}

// Two shops can have equal rows on one day, and numbers that look like dates. Neither is then a later export of the other.
func TestADraftLosesNoShopInAnyLayout(t *testing.T) {
	tier.Slow(t)
	dates := []string{"dt=2026-03-01", "2026-03-01", "2026/03/01", "year=2026/month=03/day=01", "month=2026-03/dt=2026-03-01", "dt=2026-03-01/hour=10", "month=202603"}
	layouts := []string{"shop=SHOP/DATE/a.csv", "DATE/shop=SHOP/a.csv", "shop=SHOP/DATE/stock_SHOP.csv", "shop=SHOP/till=20010101/DATE/a.csv"}
	paths := []string{"shop=SHOP/stock_SHOP_2026-03-01.csv"}
	for _, layout := range layouts {
		for _, date := range dates {
			paths = append(paths, strings.Replace(layout, "DATE", date, 1))
		}
	}
	for _, path := range paths {
		for _, prefix := range []string{"", "20010", "2001010", "DE-20110"} {
			t.Run(strings.ReplaceAll(path, "SHOP", prefix+"N"), func(t *testing.T) {
				t.Chdir(t.TempDir())
				for _, shop := range []string{prefix + "1", prefix + "2"} {
					name := filepath.Join("in", strings.ReplaceAll(path, "SHOP", shop))
					must(t, os.MkdirAll(filepath.Dir(name), 0o700))
					must(t, os.WriteFile(name, []byte("id,name\n1,Ann\n2,Bob\n3,Cy\n"), 0o600))
				}
				if text, rows := draftAndSync(t, Request{From: "in"}); fmt.Sprint(rows) != "map[in:6]" {
					t.Errorf("the tables have %v rows, with the file\n%s", rows, text)
				}
			})
		}
	}
}
