package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

var (
	// ErrSetup says that the server or the database must be configured otherwise.
	ErrSetup = errors.New("the database is not set up for this source")

	// ErrBusy says that another process uses or creates the slot. It is a failure.ErrBlocked.
	ErrBusy = fmt.Errorf("%w by another process that uses the replication slot", failure.ErrBlocked)

	// ErrWaited says that other transactions have held a lock for too long. It is a failure.ErrBlocked.
	ErrWaited = fmt.Errorf("%w by a long transaction, which pg_stat_activity shows", failure.ErrBlocked)

	// ErrFull says that the server, the database or the role has no free connection. It is a failure.ErrBlocked.
	ErrFull = fmt.Errorf("%w by its limit on connections", failure.ErrBlocked)

	// ErrStandby says that Postgres holds changes back until a standby has them. It is a failure.ErrBlocked.
	ErrStandby = fmt.Errorf("%w by a standby in synchronized_standby_slots that is down or behind; the slot keeps all changes until the standby has caught up", failure.ErrBlocked)

	// ErrUnpublished says that the publication did not exist at the position that a stream has reached.
	ErrUnpublished = errors.New("the publication did not exist at the position of the slot")

	// ErrUndefined says that a slot, a publication, a table or a column does not exist, or no longer.
	ErrUndefined = errors.New("it is gone")
)

// explain gives an error of pgconn its kind.
func explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	answer, isAnswer := errors.AsType[*pgconn.PgError](err)
	if !isAnswer {
		return fmt.Errorf("%w: %v", failure.ErrUnreachable, err)
	}
	text := "Postgres says: " + answer.Message
	for _, more := range []string{answer.Detail, answer.Hint} {
		if more != "" {
			text = strings.TrimSuffix(text, ".") + ". " + strings.TrimSuffix(more, ".")
		}
	}
	if isMissingPublication(answer.Code, answer.Routine) {
		return fmt.Errorf("%w: %s", ErrUnpublished, text)
	}
	if kind := kindOf(answer.Code); kind != nil {
		return fmt.Errorf("%w: %s", kind, text)
	}
	return fmt.Errorf("%s (SQLSTATE %s)", text, answer.Code)
}

// isMissingPublication takes the SQLSTATE and the C function of an error or a warning. Through version 17 this is an error, and from
// 18 on a warning. Both codes have other meanings too, and the message may be translated.
func isMissingPublication(code, routine string) bool {
	return (code == "42704" || code == "55000") && strings.Contains(strings.ToLower(routine), "publication")
}

// kindOf returns the kind of an SQLSTATE, or nil.
func kindOf(code string) error {
	switch code {
	case "55006", "42710": // the slot is in use, or was just created
		return ErrBusy
	case "55P03", "40P01":
		return ErrWaited
	case "42704", "42P01", "42703":
		return ErrUndefined
	case "53300":
		return ErrFull
	case "25P03", "72000": // the session has timed out while the cycle was frozen, or its snapshot is too old
		return failure.ErrUnreachable
	case "42501":
		return failure.ErrDenied
	case "3D000", "53400": // no such database, or no free slot
		return ErrSetup
	}
	switch code[:min(2, len(code))] {
	case "28":
		return failure.ErrDenied
	case "08", "40", "53", "57": // connection, recovery, resources, shutdown
		return failure.ErrUnreachable
	}
	return nil
}

func explainConnect(ctx context.Context, a Address, err error) error {
	answer, isAnswer := errors.AsType[*pgconn.PgError](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	text := strings.Join(strings.Fields(err.Error()), " ") // it has a line for each attempt
	triesPlain := slices.ContainsFunc(a.config.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil })
	isRefused := isUntrusted || strings.Contains(text, "x509:") || strings.Contains(text, "server refused TLS") && !triesPlain
	switch {
	case isAnswer && answer.Code == "42704":
		return fmt.Errorf("%w: Postgres does not know a parameter of the connection string: %s", ErrSetup, answer.Message)
	case isAnswer && answer.Code == "28P01" && a.config.Password == "":
		return fmt.Errorf("connect to %s: %w; neither the address, PGPASSWORD nor the password file has a password", a, explain(ctx, err))
	case isAnswer || ctx.Err() != nil:
		return fmt.Errorf("connect to %s: %w", a, explain(ctx, err))
	case strings.Contains(text, "channel binding") || strings.Contains(text, "channel_binding") || strings.Contains(text, "require_auth"):
		return fmt.Errorf("%w: %s", failure.ErrDenied, text)
	case isRefused:
		return fmt.Errorf("%w: %s", failure.ErrDenied, text+"; check sslmode and sslrootcert")
	}
	return fmt.Errorf("%w: %s", failure.ErrUnreachable, text)
}
