// Package faults runs replicas of `allot apiserver` on an etcd cluster, injects faults under load, and checks the history
// that the clients record. `cargo xtask faults` runs it.
package faults

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// soakRounds is how often a soak run repeats the faults.
const soakRounds = 20

// faults each last until the healthy replicas have served writes, and then undo themselves.
var faults = []struct {
	name   string
	inject func(*load)
}{
	{"kill a replica", func(l *load) {
		replica := l.cluster.replicas[rand.IntN(size)]
		replica.kill()
		l.awaitWrites(replica)
		replica.start()
	}},
	{"pause a replica and compact", func(l *load) {
		replica := l.cluster.replicas[rand.IntN(size)]
		replica.pause()
		l.awaitWrites(replica)
		l.cluster.compact()
		replica.resume()
	}},
	{"kill etcd's leader", func(l *load) {
		leader, _ := l.cluster.status()
		leader.kill()
		l.awaitWrites(nil)
		leader.start()
	}},
	{"pause etcd's leader", func(l *load) {
		leader, _ := l.cluster.status()
		leader.pause()
		l.awaitWrites(nil)
		leader.resume()
	}},
	{"exhaust etcd's quota", exhaustQuota},
}

func TestReplicasSurviveFaults(t *testing.T) {
	l := newLoad(startCluster(t))
	var writing, watching sync.WaitGroup
	writeCtx, stopWriting := context.WithCancel(t.Context())
	watchCtx, stopWatching := context.WithCancel(t.Context())
	defer stopWriting()
	defer stopWatching()
	for range writers {
		writing.Go(func() { l.write(writeCtx) })
	}
	for index := range watchers {
		watching.Go(func() { l.watch(watchCtx, index) })
	}
	l.awaitWrites(nil)
	schedule := slices.Clone(faults)
	if os.Getenv("ALLOTMENT_SOAK") != "" {
		schedule = slices.Repeat(faults, soakRounds)
		rand.Shuffle(len(schedule), func(i, j int) { schedule[i], schedule[j] = schedule[j], schedule[i] })
	}
	for _, fault := range schedule {
		t.Logf("%v: %s", time.Since(l.epoch).Round(time.Millisecond), fault.name)
		fault.inject(l)
		l.awaitWrites(nil)
	}
	stopWriting()
	writing.Wait()
	l.awaitFinalState()
	stopWatching()
	watching.Wait()

	statuses, events := map[int]int{}, 0
	for _, op := range l.history.operations {
		statuses[op.status]++
	}
	for _, s := range l.history.streams {
		events += len(s.events)
	}
	t.Logf("operations by status: %v; %d events after %d lists", statuses, events, len(l.history.streams))
	must(t, l.history.check())
	for _, bug := range bugs {
		t.Run("the check rejects "+bug.name, func(t *testing.T) {
			h := history{slices.Clone(l.history.operations), l.history.lists, slices.Clone(l.history.streams)}
			if !bug.inject(&h) {
				t.Fatal("the history has no place for this bug")
			}
			if err := h.check(); !errors.Is(err, bug.expected) {
				t.Fatalf("expected %q, got %v", bug.expected, err)
			}
		})
	}
}

// awaitWrites waits until every replica, except for the given one, has acknowledged several more writes.
func (l *load) awaitWrites(except *process) {
	var targets [size]int64
	for index := range size {
		targets[index] = l.acknowledged[index].Load() + writers
	}
	for index, replica := range l.cluster.replicas {
		l.cluster.waitFor("writes through "+replica.name, func() bool {
			return replica == except || l.acknowledged[index].Load() >= targets[index]
		})
	}
}

// awaitFinalState lists through every replica, which reveals lost writes, and lets the watchers reach those lists.
func (l *load) awaitFinalState() {
	ctx := l.cluster.t.Context()
	for replica := range size {
		l.cluster.waitFor("a final list", func() bool { _, ok := l.list(ctx, replica); return ok })
	}
	var marker object
	l.cluster.waitFor("a final write", func() bool {
		_, marker = l.send(ctx, 0, http.MethodPost, collection, configMap("end-"+l.uniqueValue(), "", 0))
		return marker.Metadata.ResourceVersion != 0
	})
	for index := range watchers {
		l.cluster.waitFor("the watchers", func() bool { return l.watched[index].Load() >= marker.Metadata.ResourceVersion })
	}
}

// exhaustQuota overwrites a large value until the clients' writes are rejected, and then recovers as an operator would.
func exhaustQuota(l *load) {
	c, rejected := l.cluster, l.outOfSpace.Load()
	c.waitFor("etcd to reach its quota", func() bool {
		// The write fails once the quota is reached.
		fill := c.etcdctlCommand("put", "/ballast")
		fill.Stdin = strings.NewReader(strings.Repeat("x", 1_000_000))
		_ = fill.Run()
		return l.outOfSpace.Load() >= rejected+writers
	})
	for replica := range size {
		c.waitFor("a read above the quota", func() bool { _, ok := l.list(c.t.Context(), replica); return ok })
	}
	c.waitFor("the replicas to make etcd accept writes", func() bool { return c.etcdctl("put", "/probe", "x") })
}

// bugs change a correct history into one that a defective server would produce.
var bugs = []struct {
	name     string
	expected error
	inject   func(*history) bool
}{
	{"a stale read", errNotLinearizable, func(h *history) bool {
		// After an update has been acknowledged, a client reads the version that it replaced.
		return afterFirstUpdate(h, func(update operation, previous version) operation {
			return operation{name: update.name, kind: get, version: previous, status: http.StatusOK}
		})
	}},
	{"a lost write", errNotLinearizable, func(h *history) bool {
		// A second update of the same version succeeds too.
		return afterFirstUpdate(h, func(update operation, _ version) operation {
			update.version = version{update.version.revision + 1, "lost"}
			return update
		})
	}},
	{"a skipped event", errWatch, func(h *history) bool {
		return editEvents(h, func(events []event, at int) []event { return slices.Delete(events, at, at+1) })
	}},
	{"a repeated event", errWatch, func(h *history) bool {
		return editEvents(h, func(events []event, at int) []event { return slices.Insert(events, at, events[at]) })
	}},
}

// afterFirstUpdate adds an operation that starts just after the first successful update.
func afterFirstUpdate(h *history, build func(update operation, previous version) operation) bool {
	at := slices.IndexFunc(h.operations, func(op operation) bool { return op.kind == put && op.expect != 0 && op.succeeded() })
	if at < 0 {
		return false
	}
	update := h.operations[at]
	read := slices.IndexFunc(h.operations, func(op operation) bool { return op.version.revision == update.expect })
	op := build(update, h.operations[read].version)
	op.call, op.ret = update.ret+1, update.ret+2
	h.operations = append(h.operations, op)
	return true
}

// editEvents edits a stream at the event of an acknowledged put.
func editEvents(h *history, edit func(events []event, at int) []event) bool {
	isAcknowledged := func(e event) bool {
		return slices.ContainsFunc(h.operations, func(op operation) bool {
			return op.kind == put && op.succeeded() && op.version == e.version
		})
	}
	for index, s := range h.streams {
		if at := slices.IndexFunc(s.events, isAcknowledged); at >= 0 {
			h.streams[index].events = edit(slices.Clone(s.events), at)
			return true
		}
	}
	return false
}
