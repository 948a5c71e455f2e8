package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

var (
	// ErrAltered says that a statement has overtaken the snapshot of a query, or holds the lock of its table.
	ErrAltered = fmt.Errorf("%w: the table is being altered", failure.ErrBlocked)

	// ErrNoTable says that a table does not exist. It is an ErrAltered.
	ErrNoTable = fmt.Errorf("%w, or is gone", ErrAltered)

	// ErrNoName says that a table lacks a column or an index of a query. It is an ErrAltered.
	ErrNoName = fmt.Errorf("%w, or differs from what the catalog says", ErrAltered)

	// ErrNoLog says that the server cannot send its log from a position.
	ErrNoLog = errors.New("the server cannot send its log from there")
)

// The codes that go-mysql lacks.
const (
	errNoPlugin           = 1524
	errAccountLocked      = 3118
	errInsecureTransport  = 3159
	errMariaAccountLocked = 4151
)

// classes has the class of each code of the server that a caller treats in its own way.
var classes = []struct {
	class error
	codes []uint16
}{
	{failure.ErrDenied, []uint16{
		mysql.ER_ACCESS_DENIED_ERROR, mysql.ER_ACCESS_DENIED_NO_PASSWORD_ERROR, mysql.ER_DBACCESS_DENIED_ERROR, mysql.ER_TABLEACCESS_DENIED_ERROR,
		mysql.ER_COLUMNACCESS_DENIED_ERROR, mysql.ER_SPECIFIC_ACCESS_DENIED_ERROR, mysql.ER_HOST_NOT_PRIVILEGED, mysql.ER_HOST_IS_BLOCKED,
		mysql.ER_MUST_CHANGE_PASSWORD, mysql.ER_MUST_CHANGE_PASSWORD_LOGIN, errAccountLocked, errInsecureTransport, errMariaAccountLocked,
	}},
	{ErrNoTable, []uint16{mysql.ER_NO_SUCH_TABLE, mysql.ER_BAD_DB_ERROR}},
	{ErrNoName, []uint16{mysql.ER_BAD_FIELD_ERROR, mysql.ER_KEY_DOES_NOT_EXITS}},
	{ErrAltered, []uint16{mysql.ER_TABLE_DEF_CHANGED, mysql.ER_LOCK_WAIT_TIMEOUT, mysql.ER_LOCK_DEADLOCK}},
	{failure.ErrBlocked, []uint16{mysql.ER_CON_COUNT_ERROR, mysql.ER_TOO_MANY_USER_CONNECTIONS, mysql.ER_USER_LIMIT_REACHED}},
	{failure.ErrUnreachable, []uint16{mysql.ER_SERVER_SHUTDOWN, mysql.ER_QUERY_INTERRUPTED, mysql.ER_NET_READ_INTERRUPTED, mysql.ER_NET_WRITE_INTERRUPTED, errMariaKilled}},
	{ErrNoLog, []uint16{mysql.ER_MASTER_FATAL_ERROR_READING_BINLOG}},
}

const errMariaKilled = 1927

// classify gives an error of go-mysql or of the network its class. err may be nil.
func classify(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, failure.ErrProtocol) {
		return err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if unverified, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return source.Usagef("%w", unverified).WithHint("name the authority of the server's certificate with ssl-ca, and check ssl-mode")
	}
	answer, isAnswer := errors.AsType[*mysql.MyError](err)
	if !isAnswer {
		return fmt.Errorf("%w: %v", failure.ErrUnreachable, err)
	}
	if answer.Code == errNoPlugin { // MySQL gives an unknown user a plugin at random
		return fmt.Errorf("%w: the user does not exist, or its way to log in is disabled: %w", failure.ErrDenied, answer)
	}
	for _, c := range classes {
		if slices.Contains(c.codes, answer.Code) {
			return fmt.Errorf("%w: %w", c.class, answer)
		}
	}
	return answer
}

func orCause(ctx context.Context, err error) error { return cmp.Or(context.Cause(ctx), err) }

func hasCode(err error, code uint16) bool {
	answer, isAnswer := errors.AsType[*mysql.MyError](err)
	return isAnswer && answer.Code == code
}
