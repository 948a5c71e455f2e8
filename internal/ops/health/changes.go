package health

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
)

// Judged is a subject with its problems, the worst first.
type Judged struct {
	Subject
	Problems []Problem
}

// Change is an entry of a notification.
type Change struct {
	Topic   string `json:"topic,omitempty"` // empty for another subject
	Source  string `json:"source"`
	Hold    string `json:"hold,omitempty"`
	File    string `json:"file,omitempty"`
	Health  string `json:"health"` // the kind of the worst problem, or ok
	Was     string `json:"was"`
	Cause   string `json:"cause,omitempty"`
	Command string `json:"command,omitempty"`

	predicate  string
	caveat     string // what a person must know before running the command
	lostColumn string // the summary of that problem, if it is not the worst one
}

// The keys of the subjects that are no topics begin with a byte that no topic has. See also lag.HoldKey.
const (
	sourcePrefix = "\x00"
	filePrefix   = "\x00\x03"
	storeKey     = "\x00\x04"
)

// caseMark is between an announced kind and what tells its cases apart.
const caseMark = "#"

// key names a subject among the announced ones.
func (s Subject) key() string {
	switch {
	case s.Topic != "":
		return s.Topic
	case s.Hold != "":
		return lag.HoldKey(s.Hold, s.Source)
	case s.Source != "":
		return sourcePrefix + s.Source
	case s.File != "":
		return filePrefix + s.File
	}
	return storeKey
}

// subjectOf is the inverse of key for the subjects that cycles meet only while they have a problem.
func subjectOf(key string) (_ Subject, isTransient bool) {
	if name, from, isHold := lag.ParseHoldKey(key); isHold {
		return Subject{Hold: name, Source: from}, true
	}
	if name, isFile := strings.CutPrefix(key, filePrefix); isFile {
		return Subject{File: name}, true
	}
	return Subject{}, key == storeKey
}

// Withdrawn returns the announced sources and topics that a whole cycle has not met, and that have no topic in the store: they have left the
// sync file before their first import, or were deleted. They have no problems, so Changes ends their alarms.
func Withdrawn(announced map[string]string, met []Subject, isTopic func(string) bool) (all []Judged) {
	isMet := make(map[string]bool)
	for _, s := range met {
		isMet[s.key()] = true
	}
	for _, key := range slices.Sorted(maps.Keys(announced)) {
		_, isTransient := subjectOf(key)
		from, isSource := strings.CutPrefix(key, sourcePrefix)
		switch {
		case isMet[key], isTransient:
		case isSource:
			all = append(all, Judged{Subject: Subject{Source: from}})
		case !isTopic(key):
			all = append(all, Judged{Subject: Subject{Topic: key}})
		}
	}
	return all
}

// HasStoreAlarm reports whether a failure of the store is among the announced problems.
func HasStoreAlarm(announced map[string]string) bool { return announced[storeKey] != "" }

// Troubled names the subjects that have problems.
func Troubled(all []Judged) (keys []string) {
	for _, j := range all {
		if len(j.Problems) > 0 {
			keys = append(keys, j.key())
		}
	}
	return keys
}

// Changes compares some subjects with what was announced before. It returns the differences, and what is announced after them. With
// isWhole, all subjects of the sync file are among them or among some unknown ones, so the others have ended.
func Changes(before map[string]string, all []Judged, unknown []Subject, isWhole bool) (changes []Change, after map[string]string) {
	after = make(map[string]string)
	maps.Copy(after, before)
	isSeen := make(map[string]bool)
	for _, s := range unknown {
		isSeen[s.key()] = true
	}
	compare := func(j Judged) {
		key, own := j.key(), Own(j.Problems)
		change := Change{Topic: j.Topic, Source: j.Source, Hold: j.Hold, File: j.File, Health: OK, predicate: "is ok again"}
		announced := cmp.Or(before[key], OK)
		change.Was, _, _ = strings.Cut(announced, caseMark)
		announces := OK
		if len(own) > 0 {
			p := own[0]
			change.Health, change.Cause, change.Command, change.predicate, announces = p.Kind, p.Summary, p.Command, p.predicate(), p.Kind
			if i := slices.IndexFunc(own, func(p Problem) bool { return p.Cause == LostColumn }); i > 0 {
				change.lostColumn = own[i].Summary
			}
			switch p.Cause {
			case Backlog, CutFile: // a source with some progress takes turns between stuck and behind
				announces = Behind
			case AbandonedHold:
				change.caveat = p.Remedy
			case LostColumn: // each further column is news
				announces += fmt.Sprintf("%s%08x", caseMark, crc32.ChecksumIEEE([]byte(p.Summary)))
			}
		}
		waitsForMain := len(own) == 0 && len(j.Problems) > 0
		if !isSeen[key] && announces != announced && !waitsForMain {
			changes = append(changes, change)
			after[key] = announces
		}
		isSeen[key] = true
	}
	for _, j := range all {
		compare(j)
	}
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if s, isTransient := subjectOf(key); isTransient && isWhole {
			compare(Judged{Subject: s})
		}
	}
	maps.DeleteFunc(after, func(key, kind string) bool {
		return kind == OK || (isWhole && !isSeen[key] && kind != Stale) // a stale topic is announced again if it returns to the sync file
	})
	return changes, after
}
