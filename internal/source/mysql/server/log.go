package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"strconv"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/google/uuid"
	"github.com/klauspost/compress/zstd"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// Handler gets the events of a log in order. Their memory is valid during the call.
type Handler interface {
	// Begin starts a transaction, or a statement that is one by itself. It can return ErrEnough.
	Begin(Txn) error

	// Statement takes SQL with its default database. An event that says less than that comes as an empty text.
	Statement(database string, text []byte) error

	Rows(*RowsEvent) error
}

// ErrEnough ends the reading before a transaction.
var ErrEnough = errors.New("enough of the log was read")

// Txn is the beginning of a transaction.
type Txn struct {
	ID     gtid.ID
	Micros int64 // when its first server has committed it, since 1970; MariaDB tells only seconds

	// Stamp is a time in microseconds that is the same on each server. A replica of MariaDB keeps only those of the statements.
	Stamp int64

	IsXA bool // it is only prepared. MySQL says that with the statement XA START instead

	MayLogCascades bool // its first server is recent enough; see Setup.LogsCascades
}

// Action is what a RowsEvent does.
type Action byte

// The actions.
const (
	Insert Action = iota
	Update
	Delete
)

// RowsEvent has changes of one table. An update has two images for each row, of before and after.
type RowsEvent struct {
	Action          Action
	Database, Table []byte

	Types []byte   // of the columns, as the log calls them
	Meta  []uint16 // for each type, such as its length

	IsPartial bool // the images lack columns, or have only parts of JSON values

	images       []byte
	isCompressed bool
}

// Images returns the row images.
func (e *RowsEvent) Images() ([]byte, error) {
	if e.isCompressed {
		return mysql.DecompressMariadbData(e.images)
	}
	return e.images, nil
}

// Start is where a reading of the log begins: at an offset of this server if it has a file, and otherwise behind some transactions.
type Start struct {
	At    Offset
	After gtid.Set
}

// ReadLog passes the transactions before end to a handler, on a connection of its own. It may stop before end at a transaction that is not
// visible yet. It returns where the next reading can begin, or no file if there was no transaction.
func (c *Conn) ReadLog(ctx context.Context, from Start, end Offset, h Handler) (Offset, error) {
	if from.At.File != "" && from.At.Compare(end) >= 0 {
		return from.At, nil
	}
	dump, err := c.Again(ctx)
	if err != nil {
		return Offset{}, err
	}
	defer dump.socket.Close() // the server no longer reads commands
	defer dump.watch(ctx)()
	if err := dump.requestLog(ctx, from); err != nil {
		return Offset{}, err
	}
	r := newLogReader(c.IsMariaDB, h)
	r.end, r.reached = end, from.At
	for !r.isAtEnd {
		packet, err := dump.receive()
		if err != nil {
			return Offset{}, c.withGrant(classify(ctx, err))
		}
		if packet == nil {
			break
		}
		if err := r.read(packet[1:]); err != nil {
			return r.reached, err
		}
	}
	return r.reached, nil
}

// requestLog asks for the log, and for an end of the stream where the log ends. It uses no goroutine and no queue of events, as the
// syncer of go-mysql would.
func (c *Conn) requestLog(ctx context.Context, from Start) error {
	const doesNotWait, byGTIDs, firstEvent = 1, 4, 4
	settings := "set @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE', @mariadb_slave_capability = 4"
	if c.IsMariaDB && from.At.File == "" {
		settings += ", @slave_connect_state = " + Literal(from.After.String())
	}
	if err := c.Exec(ctx, settings); err != nil {
		return err
	}
	little, serverID := binary.LittleEndian, 1<<31+rand.Uint32N(1<<30) // a server drops the earlier reader with an id
	if c.IsMariaDB || from.At.File != "" {
		if from.At.Bytes >= 1<<32 {
			return fmt.Errorf("%w: the file has more than 4 GiB", ErrNoLog)
		}
		request := little.AppendUint32(little.AppendUint16(little.AppendUint32(nil, uint32(max(from.At.Bytes, firstEvent))), doesNotWait), serverID)
		return classify(ctx, c.send(mysql.COM_BINLOG_DUMP, append(request, from.At.File...)))
	}
	set, err := mysql.ParseMysqlGTIDSet(from.After.String())
	if err != nil {
		return err
	}
	encoded := set.Encode()
	request := little.AppendUint32(little.AppendUint16(nil, doesNotWait|byGTIDs), serverID)
	request = little.AppendUint64(little.AppendUint32(request, 0), firstEvent) // no name of a file
	return classify(ctx, c.send(mysql.COM_BINLOG_DUMP_GTID, append(little.AppendUint32(request, uint32(len(encoded))), encoded...)))
}

// logReader follows one stream of events.
type logReader struct {
	handler Handler
	parser  *replication.BinlogParser

	hasChecksums bool
	rows         RowsEvent
	tableMaps    []byte // go-mysql keeps parts of these events until the end of their statement

	at, end Offset // at is behind the last event
	reached Offset // behind the last event of a transaction
	isAtEnd bool
	isInTxn bool

	begun *Txn // of MariaDB, until its first event

	lastUUID   [16]byte
	lastSource string
}

func newLogReader(isMariaDB bool, h Handler) *logReader {
	r := &logReader{handler: h, parser: replication.NewBinlogParser()}
	r.parser.SetFlavor(map[bool]string{true: mysql.MariaDBFlavor, false: mysql.MySQLFlavor}[isMariaDB])
	r.parser.SetTableMapOptionalMetaDecodeFunc(func([]byte) error { return nil })
	r.parser.SetRowsEventDecodeFunc(func(e *replication.RowsEvent, data []byte) error {
		from, err := e.DecodeHeader(data)
		r.rows.images = data[from:]
		return err
	})
	return r
}

func errEvent(cause any) error {
	return fmt.Errorf("%w: an event of the log cannot be read: %.200v", failure.ErrProtocol, cause)
}

const checksumBytes = replication.BinlogChecksumLength

// read takes an event as the server has sent it.
func (r *logReader) read(event []byte) error {
	var h replication.EventHeader
	if err := h.Decode(event); err != nil {
		return errEvent(err)
	}
	if body := event[:len(event)-checksumBytes]; r.hasChecksums && h.EventType != replication.FORMAT_DESCRIPTION_EVENT {
		if crc32.ChecksumIEEE(body) != binary.LittleEndian.Uint32(event[len(body):]) {
			return errEvent("its checksum is wrong")
		}
	}
	if h.LogPos != 0 {
		r.at.Bytes = uint64(h.LogPos)
	}
	switch h.EventType {
	case replication.GTID_EVENT, replication.GTID_TAGGED_LOG_EVENT, replication.MARIADB_GTID_EVENT, replication.ANONYMOUS_GTID_EVENT:
		r.isAtEnd = r.at.Compare(r.end) > 0
		r.isInTxn = !r.isAtEnd
	case replication.ROTATE_EVENT, replication.HEARTBEAT_EVENT, replication.HEARTBEAT_LOG_EVENT_V2:
		r.isInTxn = false
	}
	if r.isAtEnd {
		return nil
	}
	isArtificial := h.Flags&replication.LOG_EVENT_ARTIFICIAL_F != 0 // the server adds such events to the stream, without a time
	if txn := r.begun; txn != nil && !isArtificial {
		txn.Stamp, r.begun = int64(h.Timestamp)*1e6, nil
		if err := r.handler.Begin(*txn); err != nil {
			return err
		}
	}
	if err := r.handle(h.EventType, event); err != nil {
		return err
	}
	if r.isInTxn {
		r.reached = r.at
	}
	r.isAtEnd = r.at == r.end
	return nil
}

func (r *logReader) handle(kind replication.EventType, event []byte) error {
	switch kind {
	case replication.XID_EVENT, replication.ROWS_QUERY_EVENT, replication.HEARTBEAT_EVENT, replication.HEARTBEAT_LOG_EVENT_V2, replication.PREVIOUS_GTIDS_EVENT:
		return nil
	case replication.TRANSACTION_PAYLOAD_EVENT:
		return r.unpack(event)
	case replication.ANONYMOUS_GTID_EVENT:
		return fmt.Errorf("%w: a transaction has no GTID", ErrNoLog)
	case replication.INCIDENT_EVENT, replication.EXECUTE_LOAD_QUERY_EVENT:
		return r.handler.Statement("", nil)
	case replication.TABLE_MAP_EVENT, replication.FORMAT_DESCRIPTION_EVENT:
		r.tableMaps = append(r.tableMaps, event...)
		event = r.tableMaps[len(r.tableMaps)-len(event):]
	}
	parsed, err := r.parser.Parse(event)
	if failed, ok := errors.AsType[*replication.EventError](err); ok { // its text has the rows
		return errEvent(failed.Err)
	} else if err != nil {
		return errEvent(err)
	}
	switch e := parsed.Event.(type) {
	case *replication.FormatDescriptionEvent:
		r.hasChecksums, r.tableMaps = e.ChecksumAlgorithm == replication.BINLOG_CHECKSUM_ALG_CRC32, nil
	case *replication.RotateEvent:
		r.at = Offset{string(e.NextLogName), e.Position}
	case *replication.GTIDEvent:
		return r.handler.Begin(r.txnOf(e, parsed.Header))
	case *replication.GtidTaggedLogEvent:
		return r.handler.Begin(r.txnOf(&e.GTIDEvent, parsed.Header))
	case *replication.MariadbGTIDEvent:
		const isPreparedXA = 64
		id := gtid.ID{Source: strconv.FormatUint(uint64(e.GTID.DomainID), 10), Number: e.GTID.SequenceNumber, Server: e.GTID.ServerID}
		r.begun = &Txn{ID: id, Micros: int64(parsed.Header.Timestamp) * 1e6, IsXA: e.Flags&isPreparedXA != 0}
	case *replication.QueryEvent:
		return r.handler.Statement(string(e.Schema), e.Query)
	case *replication.RowsEvent:
		return r.handleRows(kind, e)
	}
	return nil
}

func (r *logReader) txnOf(e *replication.GTIDEvent, h *replication.EventHeader) Txn {
	if r.lastSource == "" || r.lastUUID != [16]byte(e.SID) {
		r.lastUUID = [16]byte(e.SID)
		r.lastSource = uuid.UUID(r.lastUUID).String()
	}
	txn := Txn{ID: gtid.ID{Source: r.lastSource, Number: uint64(e.GNO)}, Micros: int64(e.OriginalCommitTimestamp)}
	const firstWithCascades = 9_06_00
	txn.MayLogCascades = e.OriginalServerVersion >= firstWithCascades && e.OriginalServerVersion != replication.UndefinedServerVer
	if tag := e.Tag.String(); tag != "" {
		txn.ID.Source += ":" + tag
	}
	if txn.Micros == 0 { // it comes from a server before 8.0
		txn.Micros = int64(h.Timestamp) * 1e6
	}
	txn.Stamp = txn.Micros
	return txn
}

func (r *logReader) handleRows(kind replication.EventType, e *replication.RowsEvent) error {
	rows := &r.rows
	rows.Database, rows.Table, rows.Types, rows.Meta = e.Table.Schema, e.Table.Table, e.Table.ColumnType, e.Table.ColumnMeta
	switch e.Type() {
	case replication.EnumRowsEventTypeInsert:
		rows.Action = Insert
	case replication.EnumRowsEventTypeDelete:
		rows.Action = Delete
	default:
		rows.Action = Update
	}
	rows.isCompressed = kind >= replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1
	rows.IsPartial = kind == replication.PARTIAL_UPDATE_ROWS_EVENT || int(e.ColumnCount) != len(rows.Types) ||
		!hasAll(e.ColumnBitmap1, len(rows.Types)) || (rows.Action == Update && !hasAll(e.ColumnBitmap2, len(rows.Types)))
	err := r.handler.Rows(rows)
	if e.Flags&replication.RowsEventStmtEndFlag != 0 {
		r.tableMaps = r.tableMaps[:0]
	}
	return err
}

// hasAll reports whether the first so many bits are set.
func hasAll(bitmap []byte, bits int) bool {
	for i := range bits {
		if bitmap[i/8]&(1<<(i%8)) == 0 {
			return false
		}
	}
	return true
}

// unpack reads the events of a compressed transaction one by one. go-mysql would hold all of them in memory.
func (r *logReader) unpack(event []byte) error {
	const endOfFields, compressionField, sizeAt = 0, 2, 9
	payload := event[replication.EventHeaderSize:]
	if r.hasChecksums {
		payload = payload[:len(payload)-checksumBytes]
	}
	isCompressed := false
	for len(payload) > 2 && payload[0] != endOfFields && int(payload[1])+2 < len(payload) {
		isCompressed = isCompressed || (payload[0] == compressionField && payload[2] == replication.ZSTD)
		payload = payload[2+payload[1]:]
	}
	if len(payload) == 0 || payload[0] != endOfFields {
		return errEvent("its fields have no end")
	}
	var events io.Reader = bytes.NewReader(payload[1:])
	if isCompressed {
		decoder, err := zstd.NewReader(events, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
		if err != nil {
			return errEvent(err)
		}
		defer decoder.Close()
		events = decoder
	}
	var inner bytes.Buffer
	for {
		inner.Reset()
		if n, err := io.CopyN(&inner, events, replication.EventHeaderSize); n == 0 && err == io.EOF {
			return nil
		} else if err != nil {
			return errEvent(err)
		}
		if _, err := io.CopyN(&inner, events, int64(binary.LittleEndian.Uint32(inner.Bytes()[sizeAt:]))-replication.EventHeaderSize); err != nil {
			return errEvent(err)
		}
		if r.hasChecksums { // these events have none, but the parser cuts one off
			inner.Write(make([]byte, checksumBytes))
			binary.LittleEndian.PutUint32(inner.Bytes()[sizeAt:], uint32(inner.Len()))
		}
		if err := r.handle(replication.EventType(inner.Bytes()[4]), inner.Bytes()); err != nil {
			return err
		}
	}
}
