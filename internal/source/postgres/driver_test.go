package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
)

func TestOptionsOfPostgres(t *testing.T) {
	const address = "postgres://lake:secret@127.0.0.1:1/shop"
	for _, c := range []struct{ from, publication, slot, table, key, want string }{
		{from: address, publication: "lake", want: "* through 127.0.0.1:1/shop ledgerfold_shop_lake"},
		{from: "host=127.0.0.1 port=1 dbname=shop", publication: "lake", table: "orders", want: "public.orders through 127.0.0.1:1/shop ledgerfold_shop_lake"},
		{from: address, publication: "My Lake", table: "sales.*", want: "sales.* through 127.0.0.1:1/shop ledgerfold_shop_my_lake_"},
		{from: address, publication: "lake", slot: "Second", want: "lower-case"},
		{from: address, want: "--publication is missing"},
		{from: address, publication: "lake", key: "id", want: "takes only --drop"},
		{from: address + "?sslmode=always", publication: "lake", want: "sslmode is invalid"},
		{from: "postgres://lake:a@secret/secret secret@127.0.0.1/shop", publication: "lake", want: "%40 for an @"},
		{from: "host=127.0.0.1 password=a secret", publication: "lake", want: "host=HOST"},
		{from: "jdbc:postgresql://127.0.0.1/shop", publication: "lake", want: "want postgres://"},
		{from: "postgres://lake:secret@127.0.0.1:port/shop", publication: "lake", want: "no connection string"},
	} {
		o := source.Options{From: c.from}
		o.Format.Key = c.key
		o.SetValue(tables.PublicationOption, c.publication)
		o.SetValue(tables.SlotOption, c.slot)
		o.SetValue(tables.TableOption, c.table)
		d, _ := Driver{}.Describe(o)
		got := d.Name + strings.Replace(d.Group, "postgres", " through", 1)
		if err := (Driver{}).Validate(&o); err != nil {
			got = err.Error()
			if _, isUsage := errors.AsType[*source.UsageError](err); !isUsage {
				t.Errorf("%+v: %v is no usage error", c, err)
			}
		}
		if !(Driver{}).Accepts(&o) || !strings.Contains(got, c.want) || strings.Contains(got, "secret") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
	if (Driver{}).Accepts(&source.Options{From: "host=web1/"}) {
		t.Error("a folder is taken for a connection string")
	}
}
