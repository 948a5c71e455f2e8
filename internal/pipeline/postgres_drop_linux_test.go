package pipeline

import (
	"strings"
	"testing"
)

const withAddress = "create table t (id int primary key, email text, v text); insert into t values (1, 'ann@example.com', 'v');"

// lacksAddress checks that no object has the value of the column email. The topics must not be compressed.
func (d *database) lacksAddress() {
	d.Helper()
	for key, body := range d.objects("") {
		d.equal(key+" has the address", strings.Contains(string(body), "ann@"), false)
	}
}

func TestADroppedColumnOfPostgresIsNeverStored(t *testing.T) {
	after := func(query string, transactions ...string) func(*database) {
		return func(d *database) {
			d.sql(withAddress + "create publication lake for table t")
			d.read("drop: email, set: {compression: none}")
			d.sync("")
			d.sql(transactions...)
			d.equal("the health", d.sync("")[0].Health, "ok")
			d.matches("t", query)
			d.lacksAddress()
		}
	}
	const swap = "alter table t rename email to x; alter table t rename v to email; alter table t rename x to v"
	eachRelease(t, map[string]func(*database){
		"it is renamed, and then removed": after("select id, v from t", "alter table t rename email to old", "update t set v = 'w'", "alter table t drop old"),
		"it swaps its name, and back":     after("select id, v from t", swap, "update t set id = 2", swap),
		"it is renamed outside of the column list": func(d *database) {
			if d.isOld {
				d.begin() // Postgres 14 has no column lists
				return
			}
			d.sql(withAddress + "create publication lake for table t (id, v)")
			d.read("drop: email, set: {compression: none}")
			d.sync("")
			d.sql("alter table t rename email to mail", "update t set v = 'w'")
			d.sync("")
			d.sql("alter publication lake set table t")
			d.fails(Env{}, `is now called "mail"`)
			d.lacksAddress()
		},
	})
}
