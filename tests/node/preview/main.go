// Command preview is the application of a preview, and a client that visits it.
//
//	preview serve VERSION    serves on port 8080; the version "broken" exits instead
//	preview migrate VERSION  stands for a migration of the data
//	preview visit URL COUNT  sends COUNT GETs and COUNT POSTs at once
//
// The first two write a journal to the volume, so that it tells what every Pod has done.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"
)

const (
	journalFile = "/data/journal"
	contentFile = "/data/content"
	// More than a server reads together with the headers.
	bodySize = 100_000
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 2 && args[0] == "serve":
		return serve(args[1])
	case len(args) == 2 && args[0] == "migrate":
		return record("migrate " + args[1])
	case len(args) == 3 && args[0] == "visit":
		count, err := strconv.Atoi(args[2])
		if err != nil {
			return err
		}
		return visit(args[1], count)
	}
	return errors.New("usage: preview serve VERSION | migrate VERSION | visit URL COUNT")
}

// record appends a line to the journal. It is one write, so concurrent lines do not mix.
func record(line string) error {
	file, err := os.OpenFile(journalFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(line + "\n")
	return errors.Join(err, file.Close())
}

func serve(version string) error {
	if version == "broken" {
		return errors.New("this version does not start")
	}
	if err := record("start " + version); err != nil {
		return err
	}
	http.HandleFunc("GET /journal", func(w http.ResponseWriter, r *http.Request) {
		journal, _ := os.ReadFile(journalFile)
		w.Write(journal)
	})
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if err := answer(w, r, version); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	return http.ListenAndServe(":8080", nil)
}

// answer stores the body of a PUT. Its response is a title, because a browser's list of tabs shows that.
func answer(w http.ResponseWriter, r *http.Request, version string) error {
	body, readErr := io.ReadAll(r.Body)
	// A request counts even if its body is incomplete.
	recordErr := record(fmt.Sprintf("%s %s %d", r.Method, r.RequestURI, len(body)))
	if err := errors.Join(readErr, recordErr); err != nil {
		return err
	}
	if r.Method == http.MethodPut {
		if err := os.WriteFile(contentFile, body, 0o644); err != nil {
			return err
		}
	}
	content, _ := os.ReadFile(contentFile)
	_, err := fmt.Fprintf(w, "<title>%s has %s</title>", version, content)
	return err
}

// visit keeps the client's default handling of redirects, and retries nothing.
func visit(url string, count int) error {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	// Go asks the system's resolver for the names below localhost.
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address)
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort("127.0.0.1", port))
	}
	client := &http.Client{Transport: transport, Timeout: 3 * time.Minute}
	results := make(chan error)
	for number := range count {
		target := fmt.Sprintf("%s?go=%d", url, number)
		go func() { results <- check(client.Get(target)) }()
		go func() { results <- check(client.Post(target, "text/plain", bytes.NewReader(make([]byte, bodySize)))) }()
	}
	var failures error
	for range 2 * count {
		failures = errors.Join(failures, <-results)
	}
	return failures
}

func check(response *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s: %s", response.Request.Method, response.Request.URL, response.Status, body)
	}
	return err
}
