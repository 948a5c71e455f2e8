package cuts_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
)

const begin = 1_700_000_000_000 // the time of the first change

// ofEvents returns the input that brings change events in any carrier.
func ofEvents(r *rand.Rand, records []record) input { return ofEventsIn(r, records, true) }

// ofEventsIn takes the argument hasBatches of inPulsarEntries.
func ofEventsIn(r *rand.Rand, records []record, hasBatches bool) input {
	lines := make([]string, len(records))
	for i, e := range records {
		lines[i] = fmt.Sprintf(`{"key":%s,"value":%s}`, cmp.Or(string(e.key), "null"), cmp.Or(string(e.value), "null"))
	}
	in := input{steps: len(records), story: storyOf(records), start: pick(r,
		inFiles("json", ", format: debezium", linesOf("", lines)), inOneFile("json", ", format: debezium", linesOf("", lines)),
		inKafka(", value: debezium", records), inPulsarEntries(", value: debezium", records, hasBatches),
	)}
	if r.IntN(3) == 0 {
		in.options = []string{"rejects: aside"}
	}
	return in
}

// debeziumEvents has shards, TRUNCATEs, snapshots, unsent columns, late and resent events, and bad records.
func debeziumEvents(r *rand.Rand) input { return connectorEvents(r, false, false) }

// contestedEvents are such events under order=event_time, most of which have a position in a binlog or a time of sending.
func contestedEvents(r *rand.Rand) input {
	in := connectorEvents(r, r.IntN(3) > 0, r.IntN(3) > 0)
	in.settings = []string{"order: event_time"}
	return in
}

func connectorEvents(r *rand.Rand, isOfMySQL, hasSendTimes bool) input {
	setting := pick(r, "fold: last", "order: event_time", "order: event_time", "fold: partial", "fold: first", "fold: all")
	tables := pick(r, []string{"a.orders"}, []string{"a.orders"}, []string{"a.orders", "a.orders_2"}, []string{"a.orders", "b.orders"})
	isRouted, isLate, hasIDs := r.IntN(4) == 0, r.IntN(2) == 0, r.IntN(4) > 0
	var records []record
	for n := 1; len(records) < 12; n++ {
		table, id, at := pick(r, tables...), 1+r.IntN(3), begin+1000*n
		if isLate && r.IntN(3) == 0 {
			at -= 500 + 1000*r.IntN(6)
		}
		key := fmt.Appendf(nil, `{"id":%d}`, id)
		if isRouted {
			key = fmt.Appendf(nil, `{"id":%d,"__dbz__physicalTableIdentifier":"%s.public.%s"}`, id, table[:1], table[2:])
		}
		event := func(op, after, snapshot string) []byte {
			lsn := "null"
			if hasIDs {
				lsn = fmt.Sprint(at - begin + 10_000)
			}
			origin, sent := fmt.Sprintf(`"connector":"postgresql","ts_ms":%d,"lsn":%s`, at, lsn), "null"
			if isOfMySQL { // its times are coarse, so they tie
				origin = fmt.Sprintf(`"connector":"mysql","ts_ms":%d,"file":"bin.000001","pos":%s`, at-at%4000, lsn)
			}
			if hasSendTimes {
				sent = fmt.Sprint(at + 700)
			}
			return fmt.Appendf(nil, `{"before":null,"after":%s,"op":%q,"ts_ms":%s,"source":{%s,"name":%q,"db":"shop","schema":"public",`+
				`"table":%q,"snapshot":%q}}`, after, op, sent, origin, table[:1], table[2:], snapshot)
		}
		row := func(text string) string { return fmt.Sprintf(`{"id":%d,"n":%d,"text":%q}`, id, n, text) }
		switch step := r.IntN(20); {
		case step < 9:
			records = append(records, record{key, event(pick(r, "c", "u"), row(fmt.Sprint("t", n)), "false")})
		case step < 10:
			records = append(records, record{key, event("u", row("__debezium_unavailable_value"), "false")})
		case step < 14:
			records = append(records, record{key, event("d", "null", "false")}, record{key, nil})
		case step < 15: // Kafka's compaction has removed the event
			records = append(records, record{key, nil})
		case step < 17:
			records = append(records, record{nil, event("t", "null", "false")})
		case step < 18:
			records = append(records, record{key, event("r", row("s"), "last")})
		case step < 19:
			records = append(records, records[max(0, len(records)-1-r.IntN(3)):]...)
		case r.IntN(3) == 0:
			records = append(records, record{key, event("x", "null", "false")})
		}
	}
	in := ofEventsIn(r, records, !isOfMySQL) // a position in a binlog counts only together with the time of sending
	in.settings = []string{setting}
	return in
}

// partlyTimedEvents has few keys, whose changes are on time, late or without a time.
func partlyTimedEvents(r *rand.Rand) input {
	isMapped, keys := r.IntN(3) == 0, 1+r.IntN(2)
	var records []record
	for n := 1; len(records) < 8; n++ {
		id, op := r.IntN(keys), pick(r, "u", "u", "d", "null")
		at := pick(r, fmt.Sprint(begin+1000*n), fmt.Sprint(begin+1000*n-2500), "null")
		row := fmt.Sprintf(`{"id":%d,"n":%d,"op":%q,"at":%s}`, id, n, op, at)
		next := record{key: fmt.Appendf(nil, `{"id":%d}`, id)}
		switch {
		case op == "null":
		case isMapped:
			next.value = []byte(row)
		case op == "d":
			next.value = fmt.Appendf(nil, `{"op":"d","after":null,"source":{"ts_ms":%s}}`, at)
		default:
			next.value = fmt.Appendf(nil, `{"op":"u","after":%s,"source":{"ts_ms":%s}}`, row, at)
		}
		records = append(records, next)
	}
	in := ofEvents(r, records)
	if isMapped {
		in.start, in.options = pick(r, inKafka("", records), inPulsar("", records)), []string{"delete-when: op=d", "event-time: at", "rejects: aside"}
	}
	in.settings = []string{"order: event_time"}
	return in
}

// mongoEvents has updates whose documents were not found.
func mongoEvents(r *rand.Rand) input {
	var records []record
	for n := 1; len(records) < 10; n++ {
		id := 1 + r.IntN(2)
		key := fmt.Appendf(nil, `{"id":"%d"}`, id)
		event := func(op, after string) []byte {
			return fmt.Appendf(nil, `{"after":%s,"op":%q,"source":{"connector":"mongodb","db":"shop","collection":"jobs","ts_ms":%d}}`, after, op, begin+n)
		}
		switch r.IntN(5) {
		case 0, 1:
			records = append(records, record{key, event(pick(r, "c", "u"), fmt.Sprintf(`"{\"_id\":%d,\"n\":%d}"`, id, n))})
		case 2, 3:
			records = append(records, record{key, event("u", "null")})
		default:
			records = append(records, record{key, event("d", "null")}, record{key, nil})
		}
	}
	in := ofEvents(r, records)
	in.settings = []string{pick(r, "fold: last", "order: event_time", "fold: all")}
	return in
}

// unwrappedEvents is a table without a primary key, whose deletes are followed by nulls without a key.
func unwrappedEvents(r *rand.Rand) input {
	var records []record
	for n := 1; len(records) < 8; n++ {
		isDelete := r.IntN(3) == 0
		records = append(records, record{nil, fmt.Appendf(nil, `{"id":%d,"n":%d,"__deleted":"%t"}`, r.IntN(3), n, isDelete)})
		if isDelete {
			records = append(records, record{})
		}
	}
	in := ofEvents(r, records)
	in.options = append(in.options, "unwrapped: true", "key: id")
	return in
}
