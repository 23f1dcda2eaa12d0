package main

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// natsDriver drives NATS JetStream. A log is a stream with one subject and a
// replica on each server. A server's name must be its address.
type natsDriver struct {
	replicas int
	leader   string
	writers  []nats.JetStreamContext
	readers  []nats.JetStreamContext
	appends  uint32
}

func newNATSDriver(servers []string) *natsDriver {
	d := &natsDriver{replicas: len(servers)}
	d.connectTo(servers[0])
	return d
}

func (d *natsDriver) connectTo(leader string) {
	d.leader, d.writers = leader, nil
	for i := 0; i < connectionCount(*inFlight, writerConnections); i++ {
		d.writers = append(d.writers, d.dial())
	}
}

func (d *natsDriver) dial() nats.JetStreamContext {
	timeout := 30 * time.Second
	if *workload == "probe" {
		timeout = 2 * time.Second // A cluster without a leader does not respond.
	}
	connection := must(nats.Connect(d.leader, nats.NoReconnect()))
	return must(connection.JetStream(nats.MaxWait(timeout), nats.PublishAsyncMaxPending(*inFlight+1)))
}

// Create also connects to the leader of the new stream.
func (d *natsDriver) Create(log string) error {
	info, err := d.writers[0].AddStream(&nats.StreamConfig{
		Name: log, Storage: nats.FileStorage, Replicas: d.replicas, MaxConsumers: *readerCount + 1,
	})
	if err != nil || d.replicas == 1 {
		return err
	}
	if info.Cluster == nil || info.Cluster.Leader == "" {
		return errors.New("the new stream has no leader")
	}
	d.connectTo(info.Cluster.Leader)
	return nil
}

func (d *natsDriver) Delete(log string) error { return d.writers[0].DeleteStream(log) }

func (d *natsDriver) Append(log string, value []byte) error {
	_, err := d.writers[int(atomic.AddUint32(&d.appends, 1))%len(d.writers)].Publish(log, value)
	return err
}

func (d *natsDriver) Stream(value []byte, next func() string) error {
	// The sender and the receiver each hold one record outside the channel.
	pending := make(chan nats.PubAckFuture, *inFlight-2)
	go func() {
		defer close(pending)
		for log := next(); log != ""; log = next() {
			pending <- must(d.writers[0].PublishAsync(log, value))
		}
	}()
	for ack := range pending {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		}
	}
	return nil
}

func (d *natsDriver) Read(log string, visit func([]byte)) error {
	info, err := d.writers[0].StreamInfo(log)
	if err != nil || info.State.Msgs == 0 {
		return err
	}
	left, done := info.State.Msgs, make(chan struct{})
	subscription, err := d.writers[0].Subscribe(log, func(message *nats.Msg) {
		visit(message.Data)
		if left--; left == 0 {
			close(done)
		}
	}, nats.OrderedConsumer())
	if err != nil {
		return err
	}
	<-done
	return subscription.Unsubscribe()
}

func (d *natsDriver) Follow(log string, n int, visit func([]byte)) error {
	if n < readerConnections {
		d.readers = append(d.readers, d.dial())
	}
	_, err := d.readers[n%readerConnections].Subscribe(log, func(message *nats.Msg) {
		visit(message.Data)
	}, nats.OrderedConsumer())
	return err
}
