package logical

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

// advise returns the error for a database that cannot be read yet, with all SQL that it needs. None of that is ever run here.
// identifyErr and catalogErr are those of the two first requests, and may be nil.
func (f *feed) advise(ctx context.Context, setup catalog.Setup, identifyErr, catalogErr error) error {
	var causes, statements []string
	if !setup.IsLogical {
		causes = append(causes, "wal_level is not logical")
		statements = append(statements, "ALTER SYSTEM SET wal_level = logical; -- and restart the server")
	}
	if errors.Is(identifyErr, failure.ErrDenied) && !setup.MayReplicate {
		causes = append(causes, "the role may not replicate")
		statements = append(statements, fmt.Sprintf("ALTER ROLE %s REPLICATION;", setup.Role))
	}
	lacksPublication := errors.Is(catalogErr, catalog.ErrNoPublication)
	if lacksPublication {
		publishing, err := f.publishing(ctx, setup.Role)
		if err != nil {
			return err
		}
		causes = append(causes, catalogErr.Error()+", so check the name first")
		statements = append(statements, publishing...)
	}
	if len(causes) == 0 {
		return tables.Classify(errors.Join(identifyErr, catalogErr))
	}
	err := fmt.Errorf("%w: %s. Its owner can run:\n  %s", server.ErrSetup, strings.Join(causes, "; "), strings.Join(statements, "\n  "))
	return source.Usagef("%w", err).WithHint("or use {method select} in place of {publication}: it needs only SELECT, and scans the tables in each cycle")
}

// publishing returns the statements that publish the tables of the target. A publication makes updates of a table without a replica
// identity fail, so those get one first.
func (f *feed) publishing(ctx context.Context, role string) (statements []string, _ error) {
	candidates, err := catalog.ReadCandidates(ctx, f.Conn)
	pattern := names.Pattern(f.Tables)
	var tables []string
	for _, c := range candidates {
		if !pattern.MatchString(c.Name) {
			continue
		}
		tables = append(tables, c.SQLName)
		for _, name := range c.Lacking {
			statements = append(statements, fmt.Sprintf("ALTER TABLE %s REPLICA IDENTITY FULL; -- it has no usable primary key, so a publication would break its updates and deletes", name))
		}
		if !c.IsReadable {
			statements = append(statements, catalog.Grant(role, c.SQLSchema, c.SQLName))
		}
	}
	create := "CREATE PUBLICATION " + server.Quote(f.Publication)
	if len(tables) > 0 {
		create += " FOR TABLE " + strings.Join(tables, ", ")
	}
	return append(statements, create+";"), err
}
