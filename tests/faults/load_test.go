package faults

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	collection = "/api/v1/namespaces/default/configmaps"
	writers    = 6
	watchers   = 3
	// requestTimeout is when a client stops waiting. The write may still be applied afterwards.
	requestTimeout = 2 * time.Second
	// thinkTime is the pause between a client's requests, which leaves CPU time for the servers.
	thinkTime = 10 * time.Millisecond
)

// names are the objects that the clients compete for.
var names = []string{"a", "b", "c", "d"}

// object is a ConfigMap, a list of them, or a Status.
type object struct {
	Metadata struct {
		Name            string `json:"name,omitempty"`
		ResourceVersion int64  `json:"resourceVersion,string,omitempty"`
	} `json:"metadata"`
	Data  map[string]string `json:"data,omitempty"`
	Items []object          `json:"items,omitempty"`
}

func configMap(name, value string, revision int64) object {
	o := object{Data: map[string]string{"value": value}}
	o.Metadata.Name, o.Metadata.ResourceVersion = name, revision
	return o
}

func (o object) version() version { return version{o.Metadata.ResourceVersion, o.Data["value"]} }

// load runs clients and watchers against random replicas, and records what they see.
type load struct {
	cluster *cluster
	client  *http.Client
	epoch   time.Time
	values  atomic.Int64
	// acknowledged counts the successful writes of each replica.
	acknowledged [size]atomic.Int64
	// watched is the revision that each watcher has reached.
	watched [watchers]atomic.Int64
	// outOfSpace counts the writes that etcd's quota has rejected.
	outOfSpace atomic.Int64
	mutex      sync.Mutex
	history    history
}

func newLoad(c *cluster) *load {
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: c.roots}, MaxIdleConnsPerHost: writers + watchers}
	return &load{cluster: c, client: &http.Client{Transport: transport}, epoch: time.Now()}
}

func (l *load) now() int64 { return int64(time.Since(l.epoch)) }

func (l *load) uniqueValue() string { return fmt.Sprint(l.values.Add(1)) }

func (l *load) record(add func(*history)) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	add(&l.history)
}

func (l *load) open(ctx context.Context, replica int, method, path string, body any) (*http.Response, error) {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body)
	}
	request, err := http.NewRequestWithContext(ctx, method, l.cluster.replicas[replica].url+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	return l.client.Do(request)
}

// send returns the status and the body of the response. The status is 0 if there is no complete response.
func (l *load) send(ctx context.Context, replica int, method, path string, body any) (status int, result object) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := l.open(ctx, replica, method, path, body)
	if err != nil {
		return 0, result
	}
	defer response.Body.Close()
	if json.NewDecoder(response.Body).Decode(&result) != nil {
		return 0, result
	}
	return response.StatusCode, result
}

// write repeatedly reads an object and changes it with compare-and-swap, each through a random replica.
func (l *load) write(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(thinkTime) {
		name := names[rand.IntN(len(names))]
		current, ok := l.read(ctx, rand.IntN(size), name)
		if !ok {
			continue
		}
		op := operation{name: name, kind: put, expect: current.revision, call: l.now()}
		op.version.value = l.uniqueValue()
		method, path, body := http.MethodPut, collection+"/"+name, any(configMap(name, op.version.value, op.expect))
		if op.expect == 0 {
			method, path = http.MethodPost, collection
		} else if rand.IntN(5) == 0 {
			op.kind, op.version, method = remove, version{}, http.MethodDelete
			body = map[string]any{"preconditions": map[string]string{"resourceVersion": fmt.Sprint(op.expect)}}
		}
		replica := rand.IntN(size)
		status, result := l.send(ctx, replica, method, path, body)
		op.status, op.ret = status, l.now()
		if op.succeeded() && op.kind == put {
			op.version.revision = result.Metadata.ResourceVersion
		}
		l.record(func(h *history) { h.operations = append(h.operations, op) })
		if op.succeeded() {
			l.acknowledged[replica].Add(1)
		} else if status == http.StatusInsufficientStorage {
			l.outOfSpace.Add(1)
		}
	}
}

// read gets one object, sometimes by listing all of them.
func (l *load) read(ctx context.Context, replica int, name string) (version, bool) {
	if rand.IntN(5) == 0 {
		all, ok := l.list(ctx, replica)
		return all.objects[name], ok
	}
	op := operation{name: name, kind: get, call: l.now()}
	status, result := l.send(ctx, replica, http.MethodGet, collection+"/"+name, nil)
	if status != http.StatusOK && status != http.StatusNotFound {
		return version{}, false
	}
	op.status, op.version, op.ret = status, result.version(), l.now()
	l.record(func(h *history) { h.operations = append(h.operations, op) })
	return op.version, true
}

// list records a list, and also each of its objects as a read.
func (l *load) list(ctx context.Context, replica int) (snapshot, bool) {
	call := l.now()
	status, result := l.send(ctx, replica, http.MethodGet, collection, nil)
	if status != http.StatusOK {
		return snapshot{}, false
	}
	ret, all := l.now(), snapshot{result.Metadata.ResourceVersion, map[string]version{}}
	for _, item := range result.Items {
		if slices.Contains(names, item.Metadata.Name) {
			all.objects[item.Metadata.Name] = item.version()
		}
	}
	l.record(func(h *history) {
		h.lists = append(h.lists, all)
		for _, name := range names {
			read := operation{name: name, kind: get, version: all.objects[name], status: status, call: call, ret: ret}
			h.operations = append(h.operations, read)
		}
	})
	return all, true
}

// watch lists and watches like an informer. It resumes on a random replica, and lists again only after a 410.
func (l *load) watch(ctx context.Context, index int) {
	for ; ctx.Err() == nil; time.Sleep(thinkTime) {
		start, ok := l.list(ctx, rand.IntN(size))
		if !ok {
			continue
		}
		s := stream{start: start, end: start.revision}
		l.watched[index].Store(s.end)
		for ctx.Err() == nil && l.resume(ctx, &s, &l.watched[index]) {
			time.Sleep(thinkTime)
		}
		l.record(func(h *history) { h.streams = append(h.streams, s) })
	}
}

// resume appends the events of one watch request. It returns false if the server ends the watch with an error.
func (l *load) resume(ctx context.Context, s *stream, reached *atomic.Int64) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	path := fmt.Sprintf("%s?watch=true&allowWatchBookmarks=true&timeoutSeconds=1&resourceVersion=%d", collection, s.end)
	response, err := l.open(ctx, rand.IntN(size), http.MethodGet, path, nil)
	if err != nil {
		return true
	}
	defer response.Body.Close()
	for decoder := json.NewDecoder(response.Body); response.StatusCode == http.StatusOK; {
		var frame struct {
			Type   string
			Object object
		}
		if decoder.Decode(&frame) != nil {
			break
		}
		if frame.Type == "ERROR" {
			return false
		}
		if slices.Contains(names, frame.Object.Metadata.Name) {
			s.events = append(s.events, event{frame.Type, frame.Object.Metadata.Name, frame.Object.version()})
		}
		s.end = frame.Object.Metadata.ResourceVersion
		reached.Store(s.end)
	}
	return true
}
