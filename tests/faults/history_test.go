package faults

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"

	"github.com/anishathalye/porcupine"
)

// version is one state of an object. The zero value means that it does not exist. No two writes have the same value.
type version struct {
	revision int64
	value    string
}

type kind string

const (
	get    kind = "get"
	put    kind = "put"
	remove kind = "delete"
)

// operation is one request and its response.
type operation struct {
	name string
	kind kind
	// expect is the revision that a write requires, or 0 for a creation.
	expect int64
	// version is the state that was read or written.
	version version
	// status is the HTTP status, or 0 if no response arrived.
	status    int
	call, ret int64
}

func (o operation) succeeded() bool { return o.status/100 == 2 }

// conflicted reports whether the server found another state than the expected one.
func (o operation) conflicted() bool {
	return o.status == http.StatusConflict || o.status == http.StatusNotFound
}

// unknown reports whether the write may be applied at any later time. Every other error promises that it never is.
func (o operation) unknown() bool { return o.status == 0 || o.status == http.StatusGatewayTimeout }

// snapshot is the result of a list.
type snapshot struct {
	revision int64
	objects  map[string]version
}

type event struct {
	kind, name string
	version    version
}

// stream is a list and the events that followed it up to the revision end, over any number of watch requests.
type stream struct {
	start  snapshot
	events []event
	end    int64
}

type history struct {
	operations []operation
	lists      []snapshot
	streams    []stream
}

var (
	errNotLinearizable = errors.New("the requests are not linearizable")
	errWatch           = errors.New("a watch is inconsistent")
)

// register is the sequential model of one object with compare-and-swap.
var register = porcupine.Model{
	Init: func() any { return version{} },
	Step: func(state, input, _ any) (bool, any) {
		current, op := state.(version), input.(operation)
		switch {
		case op.kind == get:
			return current == op.version, current
		case op.status == http.StatusNotFound:
			return current == version{}, current
		case op.status == http.StatusConflict:
			return current.revision != op.expect, current
		default:
			return current.revision == op.expect && (op.kind == remove || op.version.revision > op.expect), op.version
		}
	},
}

// check verifies the requests with Porcupine, and the watches against the writes and lists.
func (h history) check() error {
	operations := h.resolve()
	for _, name := range names {
		var input []porcupine.Operation
		for _, op := range operations {
			if op.name == name {
				input = append(input, porcupine.Operation{Input: op, Call: op.call, Return: op.ret})
			}
		}
		if result := porcupine.CheckOperationsTimeout(register, input, waitTimeout); result != porcupine.Ok {
			return fmt.Errorf("%w: the result for object %s is %s", errNotLinearizable, name, result)
		}
	}
	lists := slices.SortedFunc(slices.Values(h.lists), func(a, b snapshot) int { return cmp.Compare(a.revision, b.revision) })
	for _, s := range h.streams {
		if err := s.check(operations, lists); err != nil {
			return fmt.Errorf("%w: %w", errWatch, err)
		}
	}
	return nil
}

// resolve returns the operations that had an effect or a definite result, which keeps Porcupine's search small.
//
// An unknown put was applied if any client saw its value. Otherwise nothing depends on it, because every write builds on
// a version that was read. A server that loses etcd's response to a deletion reports success if the object is gone.
// The deletions of one version therefore count as one, or as none if an update replaced that version.
func (h history) resolve() (resolved []operation) {
	seen := map[string]int64{}
	for _, op := range h.operations {
		if op.kind == get {
			seen[op.version.value] = op.version.revision
		}
	}
	for _, s := range h.streams {
		for _, e := range s.events {
			if e.kind != "DELETED" {
				seen[e.version.value] = e.version.revision
			}
		}
	}
	updated, deletions := map[int64]bool{}, map[int64]operation{}
	for _, op := range h.operations {
		if op.unknown() {
			op.ret = math.MaxInt64
			if op.kind == put {
				op.version.revision = seen[op.version.value]
			}
		}
		switch {
		case op.kind == get || op.conflicted():
			resolved = append(resolved, op)
		case op.kind == put && op.version.revision != 0:
			resolved = append(resolved, op)
			updated[op.expect] = true
		case op.kind == remove && (op.succeeded() || op.unknown()):
			if other, ok := deletions[op.expect]; ok {
				op.call, op.ret = min(op.call, other.call), min(op.ret, other.ret)
			}
			deletions[op.expect] = op
		}
	}
	for revision, op := range deletions {
		if !updated[revision] {
			resolved = append(resolved, op)
		}
	}
	return resolved
}

// check replays the events. They must contain each write once and in order, and reproduce every list in their range.
func (s stream) check(operations []operation, lists []snapshot) error {
	missing := map[version]operation{}
	for _, op := range operations {
		if op.kind == put && op.version.revision > s.start.revision && op.version.revision <= s.end {
			missing[op.version] = op
		}
	}
	state, revision := maps.Clone(s.start.objects), s.start.revision
	compareListsBefore := func(next int64) error {
		for ; len(lists) > 0 && lists[0].revision < next; lists = lists[1:] {
			if lists[0].revision >= revision && !maps.Equal(lists[0].objects, state) {
				return fmt.Errorf("the list %v differs from the watched state %v", lists[0], state)
			}
		}
		return nil
	}
	for _, e := range s.events {
		if err := compareListsBefore(e.version.revision); err != nil {
			return err
		}
		if e.version.revision <= revision {
			return fmt.Errorf("%v follows revision %d", e, revision)
		}
		revision = e.version.revision
		current, exists := state[e.name]
		write, written := missing[e.version]
		switch {
		case e.kind == "DELETED" && exists && e.version.value == current.value:
			delete(state, e.name)
		case e.kind != "DELETED" && (e.kind == "MODIFIED") == exists && written && write.expect == current.revision:
			state[e.name] = e.version
			delete(missing, e.version)
		default:
			return fmt.Errorf("no write turns %v into %v", current, e)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("no events for the writes %v", missing)
	}
	return compareListsBefore(s.end + 1)
}
