package mysql

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
)

func TestAStatementConcernsTheTablesThatItMayChange(t *testing.T) {
	const none, orders, all = "no table", "the table", "all tables"
	for sql, want := range map[string]string{
		"SAVEPOINT `orders`":                                        none,
		"GRANT SELECT ON shop.orders TO x":                          none,
		"ANALYZE TABLE orders":                                      none,
		"CREATE DEFINER=`a`@`%` TRIGGER x BEFORE INSERT ON orders":  none,
		"create table copy like orders":                             none,
		"alter table orders_old add c int":                          none,
		"drop database other":                                       none,
		"INSERT INTO mysql.rds_heartbeat2(id, value) values (1, 2)": none,

		"TRUNCATE `Orders`": orders,
		"/* a\ncomment */ -- another\n alter table orders":     orders,
		"/*!50100alter table*/ /*!50100orders*/ force":         orders,
		"rename table a to b, _orders_gho to orders":           orders,
		"alter table t exchange partition p with table orders": orders,
		"CREATE OR REPLACE TABLE orders (id int)":              orders,
		"DROP SCHEMA shop": orders,

		"create table x (`select` int comment 'select one') partition by range (n) (partition a values less than (1))": none,
		"set statement lock_wait_timeout=5 for alter table orders force":                                               orders,

		"create temporary table x /* it's new */ select f() as 'n'": all,
		"update a_view set n = 1":                                   all,
		"ROLLBACK TO `s`":                                           all,
		"select f()":                                                all,
	} {
		s, got := parseStatement("shop", []byte(sql)), none
		if s.mayRedefine(catalog.Name{Database: "shop", Table: "orders"}) {
			got = orders
		}
		if s.kind == otherStatement {
			got = all
		}
		if got != want {
			t.Errorf("%q concerns %s, want %s", sql, got, want)
		}
	}
}

func TestADigestLeavesOutOnlyNulls(t *testing.T) {
	var room []byte
	for _, c := range []struct {
		a, b   string
		isSame bool
	}{
		{`{"a":1}`, `{"x":null,"a":1,"b":null}`, true},
		{`{"a":1,"c":2}`, `{"a":1,"b":null,"c":2}`, true},
		{`{"a":1}`, `{"a":1,"b":"null"}`, false},
		{`{"a":1}`, `{"a":1,"b":":null"}`, false},
		{`{"j":"{}"}`, `{"j":"{\"k\":null}"}`, false},
		{`{"j":"{\"i\":1,\"k\":null}"}`, `{"j":"{\"i\":1,\"l\":null}"}`, false},
		{`{"a":null,"b":1}`, `{"a":1,"b":null}`, false},
	} {
		if isSame := digestOf([]byte(c.a), &room) == digestOf([]byte(c.b), &room); isSame != c.isSame {
			t.Errorf("%s and %s have the same digest: %t", c.a, c.b, isSame)
		}
	}
}
