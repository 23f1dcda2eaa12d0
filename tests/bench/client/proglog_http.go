package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// httpDriver drives proglog through /v1/stream. Each writer has an HTTP/1.1
// connection, and live readers share HTTP/2 connections. Read uses gRPC.
type httpDriver struct {
	*grpcDriver
	eventClients []*http.Client
}

func newHTTPDriver(servers []string) *httpDriver {
	return &httpDriver{grpcDriver: newGRPCDriver(servers)}
}

func (d *httpDriver) Create(log string) error {
	return d.request("PUT", "/v1/stream/"+log, "text/plain", nil)
}

func (d *httpDriver) Append(log string, value []byte) error {
	return d.request("POST", "/v1/stream/"+log, "text/plain", bytes.NewReader(value))
}

func (d *httpDriver) Stream([]byte, func() string) error {
	return errors.New("cannot pipeline appends over HTTP")
}

func (d *httpDriver) Follow(log string, n int, visit func([]byte)) error {
	if n < readerConnections {
		transport := &http.Transport{TLSClientConfig: newTLSConfig(), ForceAttemptHTTP2: true}
		d.eventClients = append(d.eventClients, &http.Client{Transport: transport})
	}
	url := "https://" + d.leader + "/v1/stream/" + log + "?offset=-1&live=sse"
	response, err := d.eventClients[n%readerConnections].Get(url)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}
	go func() { readerEnded(receiveEvents(response.Body, visit)) }()
	return nil
}

// receiveEvents splits the data events of a text stream into records, and
// returns the error that ends the stream.
func receiveEvents(body io.Reader, visit func([]byte)) error {
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, 2*readBatchBytes)
	for isData := false; lines.Scan(); {
		field, value, _ := bytes.Cut(lines.Bytes(), []byte(":"))
		if string(field) == "event" {
			isData = string(bytes.TrimSpace(value)) == "data"
		} else if string(field) == "data" && isData {
			if len(value)%*recordSize != 0 {
				return fmt.Errorf("an event of %d bytes holds a partial record", len(value))
			}
			for ; len(value) > 0; value = value[*recordSize:] {
				visit(value[:*recordSize])
			}
		}
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return io.EOF
}
