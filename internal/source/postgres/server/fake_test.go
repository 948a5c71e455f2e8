package server

import (
	"encoding/binary"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// fakeServer speaks the protocol of Postgres, and gives prepared replies. It shows the answers that a real server gives only at rare
// moments. What the statements mean is tested with real servers.
type fakeServer struct {
	*testing.T
	address string

	mu       sync.Mutex
	version  string
	settings map[string]string // that SET does not change
	rules    []*rule
	received []string // statements; also "login", and "confirm" with a position
}

type reply []pgproto3.BackendMessage

// rule has the replies to the statements with some words. The last one is repeated.
type rule struct {
	words   string
	replies []reply
}

func startFake(t *testing.T) *fakeServer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	f := &fakeServer{T: t, address: listener.Addr().String(), version: "18.1", settings: map[string]string{"server_encoding": "UTF8"}}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go f.serve(conn)
		}
	}()
	return f
}

// on adds a rule, which overrides earlier ones.
func (f *fakeServer) on(words string, replies ...reply) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = slices.Insert(f.rules, 0, &rule{words, replies})
}

// count returns how many statements have had some words.
func (f *fakeServer) count(words string) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, statement := range f.received {
		if strings.Contains(statement, words) {
			n++
		}
	}
	return n
}

func (f *fakeServer) parse(parameters string) Address {
	a, err := Parse("postgres://lake@" + f.address + "/shop?passfile=none&sslmode=disable" + parameters)
	f.must(err)
	return a
}

func (f *fakeServer) connect() *Conn {
	f.Helper()
	c, err := f.parse("").Connect(f.Context())
	f.must(err)
	f.Cleanup(c.Close)
	return c
}

func (f *fakeServer) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// table is a result. The cells of a row are separated by "|".
func table(rows ...string) reply {
	columns := 1
	var data reply
	for _, row := range rows {
		var values [][]byte
		for cell := range strings.SplitSeq(row, "|") {
			values = append(values, []byte(cell))
		}
		columns = len(values)
		data = append(data, &pgproto3.DataRow{Values: values})
	}
	head := &pgproto3.RowDescription{Fields: make([]pgproto3.FieldDescription, columns)}
	return slices.Concat(reply{head}, data, reply{&pgproto3.CommandComplete{}})
}

func refusal(code string) reply {
	return reply{&pgproto3.ErrorResponse{Severity: "ERROR", Code: code, Message: "no."}}
}

func streaming(messages ...pgproto3.BackendMessage) reply {
	return slices.Concat(reply{&pgproto3.CopyBothResponse{}}, messages)
}

var setStatement = regexp.MustCompile(`set session (\w+) = '([^']*)'`)

// answer returns the reply to a statement, and applies its settings to a session.
func (f *fakeServer) answer(statement string, session map[string]string) reply {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.received = append(f.received, statement)
	for _, set := range setStatement.FindAllStringSubmatch(statement, -1) {
		session[set[1]] = set[2]
	}
	for _, r := range f.rules {
		if strings.Contains(statement, r.words) {
			next := r.replies[0]
			r.replies = r.replies[min(1, len(r.replies)-1):]
			return next
		}
	}
	var rows []string
	switch {
	case statement == "login":
		return reply{&pgproto3.AuthenticationOk{}, &pgproto3.ParameterStatus{Name: "server_version", Value: f.version}}
	case strings.Contains(statement, "pg_catalog.pg_settings"):
		for _, settings := range []map[string]string{session, f.settings} {
			for name, value := range settings {
				rows = append(rows, name+"|"+value)
			}
		}
	}
	return table(rows...)
}

func (f *fakeServer) serve(conn net.Conn) {
	defer conn.Close()
	client, session := pgproto3.NewBackend(conn, conn), map[string]string{}
	send := func(messages reply) {
		for _, m := range messages {
			client.Send(m)
		}
		if _, isStream := messages[0].(*pgproto3.CopyBothResponse); !isStream {
			client.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		}
		_ = client.Flush() // the next Receive meets the same fault
	}
	first, _ := client.ReceiveStartupMessage()
	if _, wantsTLS := first.(*pgproto3.SSLRequest); wantsTLS {
		_, _ = conn.Write([]byte("N"))
	}
	if _, isLogin := first.(*pgproto3.StartupMessage); !isLogin {
		return
	}
	send(f.answer("login", session))
	var prepared string
	for message, err := client.Receive(); err == nil; message, err = client.Receive() {
		switch m := message.(type) {
		case *pgproto3.Query:
			send(f.answer(m.String, session))
		case *pgproto3.Parse:
			prepared = m.Query
		case *pgproto3.Sync:
			send(f.answer(prepared, session))
		case *pgproto3.CopyData:
			if position := manifest.LSN(binary.BigEndian.Uint64(m.Data[1:])); position > 0 {
				f.answer(fmt.Sprint("confirm ", position), session)
			}
		}
	}
}
