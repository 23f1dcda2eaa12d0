package main

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go"
)

// natsBatchSettings maps each kind of batch to the stream setting that enables it.
// The messages of an atomic batch share one sync. Fast batches sync each message,
// but have the higher rate without syncs.
var natsBatchSettings = map[string]string{"atomic": "allow_atomic", "fast": "allow_batched"}

// A natsBatches publishes batches of the kind -nats-batch on one connection. It
// uses the wire protocol, because the packaged client library predates batches.
type natsBatches struct {
	connection *nats.Conn
	inbox      string
	sent       int
	// results receives the result of each batch.
	results chan error
}

func newNATSBatches(connection *nats.Conn) *natsBatches {
	b := &natsBatches{connection: connection, inbox: nats.NewInbox(), results: make(chan error, *inFlight)}
	must(connection.Subscribe(b.inbox+".>", b.receive))
	return b
}

// receive reports the result of a batch, and ignores replies for flow control.
func (b *natsBatches) receive(message *nats.Msg) {
	var reply struct {
		Type  string
		Count int
		Error *nats.APIError
	}
	if json.Unmarshal(message.Data, &reply) != nil || reply.Error != nil || reply.Type == "gap" {
		b.results <- fmt.Errorf("a batch failed: %q", message.Data)
	} else if reply.Count > 0 {
		b.results <- nil
	}
}

// publish sends a batch, whose last message commits it.
func (b *natsBatches) publish(log string, values [][]byte) error {
	b.sent++
	id := "batch" + strconv.Itoa(b.sent)
	for i, value := range values {
		message := &nats.Msg{Subject: log, Data: value}
		sequence, isLast := strconv.Itoa(i+1), i == len(values)-1
		if *natsBatch == "fast" {
			// The fields are the batch, the messages per flow acknowledgement, the
			// response to a gap, the sequence number and the operation.
			message.Reply = b.inbox + "." + id + ".1000.fail." + sequence + "." + fastOperation(i, len(values)) + ".$FI"
		} else {
			message.Header = nats.Header{"Nats-Batch-Id": {id}, "Nats-Batch-Sequence": {sequence}}
			if isLast {
				message.Header.Set("Nats-Batch-Commit", "1")
				message.Reply = b.inbox + "." + id
			}
		}
		if err := b.connection.PublishMsg(message); err != nil {
			return err
		}
	}
	return nil
}

// fastOperation returns the operation code of message i in a fast batch.
func fastOperation(i, count int) string {
	const start, add, commit = "0", "1", "2"
	switch i {
	case count - 1:
		return commit
	case 0:
		return start
	}
	return add
}

// stream implements driver.Stream with batches of -batch records.
func (b *natsBatches) stream(value []byte, next func() string) error {
	window, pending := *inFlight / *batchSize, 0
	for log := next(); log != "" || pending > 0; {
		if log == "" || pending == window {
			if err := <-b.results; err != nil {
				return err
			}
			pending--
			continue
		}
		var values [][]byte
		target := log
		for ; log == target && len(values) < *batchSize; log = next() {
			values = append(values, value)
		}
		if err := b.publish(target, values); err != nil {
			return err
		}
		pending++
	}
	return nil
}
