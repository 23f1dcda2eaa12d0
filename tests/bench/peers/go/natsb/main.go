// Command natsb benchmarks NATS JetStream, with one stream as the log.
package main

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"peerbench/bench"
)

var (
	url      = flag.String("url", "nats://127.0.0.1:4222", "servers")
	replicas = flag.Int("r", 1, "stream replicas")
	conns    = flag.Int("conns", 0, "connections (0: 1 for c=1, else 4)")
	tlsDir   = flag.String("tls", "", "directory with ca.pem client.pem client-key.pem: use mTLS")
	pending  = flag.Int("pending", 4000, "max async pending")
)

// driver implements bench.Driver.
type driver struct {
	nc []*nats.Conn
	js []nats.JetStreamContext
}

func tlsOption() nats.Option {
	return func(o *nats.Options) error {
		if *tlsDir == "" {
			return nil
		}
		if err := nats.RootCAs(*tlsDir + "/ca.pem")(o); err != nil {
			return err
		}
		return nats.ClientCert(*tlsDir+"/client.pem", *tlsDir+"/client-key.pem")(o)
	}
}

func (d *driver) Open(workers int) error {
	n := *conns
	if n == 0 {
		n = 1
		if workers > 1 {
			n = 4
		}
	}
	d.nc, d.js = nil, nil
	for i := 0; i < n; i++ {
		nc, err := nats.Connect(*url, nats.ReconnectWait(20*time.Millisecond), nats.ReconnectJitter(0, 0), nats.MaxReconnects(-1), nats.Timeout(2*time.Second), tlsOption())
		if err != nil {
			return err
		}
		js, err := nc.JetStream(nats.PublishAsyncMaxPending(*pending), nats.MaxWait(10*time.Second))
		if err != nil {
			return err
		}
		d.nc = append(d.nc, nc)
		d.js = append(d.js, js)
	}
	return nil
}

// Reset recreates the stream.
func (d *driver) Reset() error {
	d.js[0].DeleteStream("B")
	_, err := d.js[0].AddStream(&nats.StreamConfig{Name: "B", Subjects: []string{"b"}, Storage: nats.FileStorage, Replicas: *replicas, Retention: nats.LimitsPolicy, Discard: nats.DiscardOld})
	return err
}

func (d *driver) Produce(ctx context.Context, worker int, value []byte) error {
	_, err := d.js[worker%len(d.js)].Publish("b", value, nats.Context(ctx))
	return err
}

// Stream publishes asynchronously and waits for all acknowledgements.
func (d *driver) Stream(n int, value []byte) error {
	js := d.js[0]
	var failed int64
	futures := make([]nats.PubAckFuture, 0, n)
	for i := 0; i < n; i++ {
		f, err := js.PublishAsync("b", value, nats.StallWait(10*time.Second))
		if err != nil {
			return err
		}
		futures = append(futures, f)
	}
	<-js.PublishAsyncComplete()
	for _, f := range futures {
		select {
		case <-f.Ok():
		case <-f.Err():
			failed++
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d not acked", failed)
	}
	return nil
}

func (d *driver) ReadAll(n int, f func([]byte)) (int, int64, error) {
	info, err := d.js[0].StreamInfo("B")
	if err != nil {
		return 0, 0, err
	}
	want := int64(info.State.Msgs)
	if n >= 0 && int64(n) < want {
		want = int64(n)
	}
	var got, bytes int64
	done := make(chan struct{})
	var once sync.Once
	sub, err := d.js[0].Subscribe("b", func(m *nats.Msg) {
		if f != nil {
			f(m.Data)
		}
		bytes += int64(len(m.Data))
		if atomic.AddInt64(&got, 1) == want {
			once.Do(func() { close(done) })
		}
	}, nats.OrderedConsumer())
	if err != nil {
		return 0, 0, err
	}
	defer sub.Unsubscribe()
	select {
	case <-done:
	case <-time.After(120 * time.Second):
		return int(got), bytes, fmt.Errorf("read timeout %d/%d", got, want)
	}
	return int(got), bytes, nil
}

func (d *driver) Follow(f func([]byte)) (func(), error) {
	nc, err := nats.Connect(*url, tlsOption())
	if err != nil {
		return nil, err
	}
	js, _ := nc.JetStream()
	sub, err := js.Subscribe("b", func(m *nats.Msg) { f(m.Data) }, nats.AckNone(), nats.DeliverNew())
	if err != nil {
		return nil, err
	}
	return func() { sub.Unsubscribe(); nc.Close() }, nil
}

func (d *driver) ProduceAsync(value []byte, done func(error)) error {
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := d.js[0].Publish("b", value, nats.Context(ctx), nats.RetryAttempts(0))
		done(err)
	}()
	return nil
}

func (d *driver) Leader() (string, error) {
	info, err := d.js[0].StreamInfo("B")
	if err != nil {
		return "", err
	}
	if info.Cluster == nil {
		return "", fmt.Errorf("no cluster")
	}
	return info.Cluster.Leader, nil
}

func main() {
	flag.Parse()
	bench.Main(&driver{})
}
