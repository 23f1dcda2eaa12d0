// Command proglogb benchmarks proglog through the log.v1.Log gRPC service.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"io/ioutil"
	"math/rand"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	_ "google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"

	"peerbench/bench"
	pb "peerbench/logv1"
)

var (
	url       = flag.String("url", "127.0.0.1:8440", "addresses, comma separated")
	names     = flag.String("names", "p1,p2,p3", "node names as in -pids, in the order of -url (failover)")
	certs     = flag.String("certs", "certs", "certificate directory, or none to disable TLS")
	subject   = flag.String("cn", "root", "client certificate: NAME-client.pem")
	to        = flag.String("to", "any", "any: round robin over -url; leader: connect to the leader")
	conns     = flag.Int("conns", 0, "channels (0: 1 for c=1, else 4)")
	batch     = flag.Int("batch", 1000, "stream: records per message; 1 uses the single record field")
	window    = flag.Int("window", 0, "stream: messages without an ack per stream (0: 64, or 8192 for -batch 1)")
	streams   = flag.Int("streams", 1, "stream: parallel ProduceStreams")
	read      = flag.String("read", "batch", "read, latency: batch, or one for a single record per message")
	readBytes = flag.Int("rbytes", 1<<20, "read: batch_bytes_max")
	async     = flag.String("async", "unary", "latency, failover: unary, or stream: all on one ProduceStream")
	retry     = flag.Bool("retry", false, "retry unary requests with producer IDs until the deadline")
	useGzip   = flag.Bool("gzip", false, "compress requests")
)

// driver implements bench.Driver with one gRPC channel per connection. With
// -to leader, the channels follow the leader.
type driver struct {
	clients     []pb.LogClient
	channels    []*grpc.ClientConn
	resolvers   []*manual.Resolver
	base        uint64 // first offset after Reset
	reset       bool
	producersMu sync.Mutex
	producers   []*producer // pool of idle idempotent producers
	stream      *ackStream
	lookupMu    sync.Mutex
	lastLookup  time.Time
}

type producer struct{ id, seq uint64 }

func (d *driver) takeProducer() *producer {
	d.producersMu.Lock()
	defer d.producersMu.Unlock()
	k := len(d.producers) - 1
	if k < 0 {
		return &producer{id: rand.Uint64() | 1}
	}
	s := d.producers[k]
	d.producers = d.producers[:k]
	return s
}

func (d *driver) releaseProducer(s *producer) {
	d.producersMu.Lock()
	d.producers = append(d.producers, s)
	d.producersMu.Unlock()
}

func loadTLSConfig() (*tls.Config, error) {
	certificate, err := tls.LoadX509KeyPair(*certs+"/"+*subject+"-client.pem", *certs+"/"+*subject+"-client-key.pem")
	if err != nil {
		return nil, err
	}
	ca, err := ioutil.ReadFile(*certs + "/ca.pem")
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("no certificate in %s/ca.pem", *certs)
	}
	return &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: pool, ServerName: "127.0.0.1"}, nil
}

func dial(addrs []string) (*grpc.ClientConn, *manual.Resolver, error) {
	r, cleanup := manual.GenerateAndRegisterManualResolver()
	_ = cleanup // one driver per process
	r.InitialState(resolver.State{Addresses: toAddresses(addrs)})
	o := []grpc.DialOption{
		grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"round_robin"}`),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, MaxDelay: 500 * time.Millisecond}, MinConnectTimeout: 2 * time.Second}),
		grpc.WithInitialWindowSize(4 << 20), grpc.WithInitialConnWindowSize(16 << 20),
		grpc.WithWriteBufferSize(256 << 10), grpc.WithReadBufferSize(256 << 10),
	}
	if *certs == "none" {
		o = append(o, grpc.WithInsecure())
	} else {
		c, err := loadTLSConfig()
		if err != nil {
			return nil, nil, err
		}
		o = append(o, grpc.WithTransportCredentials(credentials.NewTLS(c)))
	}
	if *useGzip {
		o = append(o, grpc.WithDefaultCallOptions(grpc.UseCompressor("gzip")))
	}
	channel, err := grpc.Dial(r.Scheme()+":///proglog", o...)
	return channel, r, err
}

func toAddresses(addrs []string) (l []resolver.Address) {
	for _, a := range addrs {
		l = append(l, resolver.Address{Addr: a})
	}
	return
}

// Open creates the gRPC channels.
func (d *driver) Open(workers int) error {
	n := *conns
	if n == 0 {
		n = 1
		if workers > 1 {
			n = 4
		}
	}
	for _, c := range d.channels {
		c.Close()
	}
	d.clients, d.channels, d.resolvers, d.stream = nil, nil, nil, nil
	for i := 0; i < n; i++ {
		c, r, err := dial(strings.Split(*url, ","))
		if err != nil {
			return err
		}
		d.channels, d.resolvers, d.clients = append(d.channels, c), append(d.resolvers, r), append(d.clients, pb.NewLogClient(c))
	}
	rand.Seed(time.Now().UnixNano())
	if *to == "leader" {
		return d.findLeader(10 * time.Second)
	}
	return nil
}

// servers returns the server list of the first node that knows the leader.
func (d *driver) servers() ([]*pb.Server, error) {
	var last error
	for _, a := range strings.Split(*url, ",") {
		c, _, err := dial([]string{a})
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
		r, err := pb.NewLogClient(c).GetServers(ctx, &pb.GetServersRequest{})
		cancel()
		c.Close()
		if err == nil {
			for _, s := range r.Servers {
				if s.IsLeader {
					return r.Servers, nil
				}
			}
			err = fmt.Errorf("%s knows no leader", a)
		}
		last = err
	}
	return nil, last
}

// findLeader points all channels at the leader.
func (d *driver) findLeader(timeout time.Duration) error {
	d.lookupMu.Lock()
	defer d.lookupMu.Unlock()
	if time.Since(d.lastLookup) < 20*time.Millisecond {
		return nil
	}
	defer func() { d.lastLookup = time.Now() }()
	for end := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		l, err := d.servers()
		for _, s := range l {
			if s.IsLeader {
				for _, r := range d.resolvers {
					r.UpdateState(resolver.State{Addresses: toAddresses([]string{s.RpcAddr})})
				}
				return nil
			}
		}
		if time.Now().After(end) {
			return err
		}
	}
}

// Reset records the end of the log as the start of later reads, instead of
// deleting records.
func (d *driver) Reset() error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	r, err := d.clients[0].Consume(ctx, &pb.ConsumeRequest{Start: pb.Start_START_TAIL, Offset: 1, BatchBytesMax: 1, Consistency: pb.Consistency_CONSISTENCY_LINEARIZABLE}, grpc.WaitForReady(*bench.Workload != "probe"))
	switch {
	case err == nil:
		d.base = r.NextOffset
	case status.Code(err) == codes.OutOfRange: // empty
		d.base = 0
	default:
		return err
	}
	d.reset = true
	return nil
}

// Produce sends one unary request. With -retry, it retries with a producer ID.
func (d *driver) Produce(ctx context.Context, w int, value []byte) error {
	c, request := d.clients[w%len(d.clients)], &pb.ProduceRequest{Record: &pb.Record{Value: value}}
	if !*retry {
		_, err := c.Produce(ctx, request)
		if err != nil && *to == "leader" && status.Code(err) == codes.Unavailable {
			go d.findLeader(5 * time.Second)
		}
		return err
	}
	s := d.takeProducer() // one request per producer, so that its sequence has no gaps
	defer d.releaseProducer(s)
	s.seq++
	request.ProducerId, request.Sequence = s.id, s.seq
	for {
		_, err := c.Produce(ctx, request)
		if err == nil || ctx.Err() != nil {
			if err != nil {
				s.id, s.seq = rand.Uint64()|1, 0 // the outcome is unknown, so start a new producer
			}
			return err
		}
		switch status.Code(err) {
		case codes.Unavailable, codes.ResourceExhausted:
		default:
			s.id, s.seq = rand.Uint64()|1, 0
			return err
		}
		if *to == "leader" {
			d.findLeader(5 * time.Second)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// Stream divides the records among the configured number of ProduceStream calls.
func (d *driver) Stream(n int, value []byte) error {
	maxInFlight := *window
	if maxInFlight == 0 {
		maxInFlight = 64
		if *batch == 1 {
			maxInFlight = 8192
		}
	}
	rec := &pb.Record{Value: value}
	errs := make(chan error, *streams)
	for s := 0; s < *streams; s++ {
		k := n / *streams
		if s == 0 {
			k += n % *streams
		}
		go func(s, k int) { errs <- streamRecords(d.clients[s%len(d.clients)], k, maxInFlight, rec) }(s, k)
	}
	for s := 0; s < *streams; s++ {
		if err := <-errs; err != nil {
			return err
		}
	}
	return nil
}

// streamRecords sends n records on one stream, with up to maxInFlight messages in flight.
func streamRecords(c pb.LogClient, n, maxInFlight int, rec *pb.Record) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	call, err := c.ProduceStream(ctx, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	slots, done := make(chan struct{}, maxInFlight), make(chan error, 1)
	go func() { // acks
		got, next := 0, uint64(0)
		for got < n {
			r, err := call.Recv()
			if err != nil {
				done <- fmt.Errorf("after %d of %d acks: %v", got, n, err)
				return
			}
			if r.Offset < next {
				done <- fmt.Errorf("offset %d after %d", r.Offset, next)
				return
			}
			k := int(r.Count)
			if k == 0 {
				k = 1 // Count is unset for a single record
			}
			got, next = got+k, r.Offset+uint64(k)
			<-slots
		}
		done <- nil
	}()
	all := make([]*pb.Record, *batch)
	for i := range all {
		all[i] = rec
	}
	single := &pb.ProduceRequest{Record: rec}
	for left := n; left > 0; {
		select {
		case slots <- struct{}{}:
		case err := <-done:
			return err
		}
		request := single
		if *batch > 1 {
			k := *batch
			if k > left {
				k = left
			}
			request = &pb.ProduceRequest{Records: all[:k]}
			left -= k
		} else {
			left--
		}
		if call.Send(request) != nil { // Recv reports the cause
			return <-done
		}
	}
	call.CloseSend()
	return <-done
}

func (d *driver) ReadAll(n int, f func([]byte)) (int, int64, error) {
	request := &pb.ConsumeRequest{AtEnd: pb.AtEnd_AT_END_STOP, Start: pb.Start_START_EARLIEST, Consistency: pb.Consistency_CONSISTENCY_LINEARIZABLE}
	if d.reset {
		request.Start, request.Offset = pb.Start_START_OFFSET, d.base
	}
	if *read == "batch" {
		request.BatchBytesMax = uint32(*readBytes)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 120*time.Second)
	defer cancel()
	call, err := d.clients[0].ConsumeStream(ctx, request, grpc.WaitForReady(true))
	if err != nil {
		return 0, 0, err
	}
	got, bytes := 0, int64(0)
	take := func(v []byte) bool {
		if f != nil {
			f(v)
		}
		got++
		bytes += int64(len(v))
		return got == n
	}
	for n != 0 {
		r, err := call.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			return got, bytes, err
		}
		if r.Record != nil {
			if take(r.Record.Value) {
				return got, bytes, nil
			}
		}
		for _, x := range r.Records {
			if take(x.Value) {
				return got, bytes, nil
			}
		}
	}
	return got, bytes, nil
}

func (d *driver) Follow(f func([]byte)) (func(), error) {
	c, _, err := dial(strings.Split(*url, ","))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	request := &pb.ConsumeRequest{Start: pb.Start_START_LATEST}
	if *read == "batch" {
		request.BatchBytesMax = 64 << 10
	}
	call, err := pb.NewLogClient(c).ConsumeStream(ctx, request, grpc.WaitForReady(true))
	if err != nil {
		cancel()
		return nil, err
	}
	go func() {
		for {
			r, err := call.Recv()
			if err != nil {
				return
			}
			if r.Record != nil {
				f(r.Record.Value)
			}
			for _, x := range r.Records {
				f(x.Value)
			}
		}
	}()
	return func() { cancel(); c.Close() }, nil
}

// ackStream is a ProduceStream call and the callbacks of its pending requests.
type ackStream struct {
	mu      sync.Mutex
	call    pb.Log_ProduceStreamClient
	pending []func(error)
	failed  int32
}

func (d *driver) ProduceAsync(value []byte, done func(error)) error {
	if *async != "stream" {
		i := rand.Intn(len(d.clients))
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			done(d.Produce(ctx, i, value))
		}()
		return nil
	}
	if d.stream == nil || atomic.LoadInt32(&d.stream.failed) == 1 { // only one goroutine calls this
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		call, err := d.clients[0].ProduceStream(ctx)
		if err != nil {
			cancel()
			return err
		}
		s := &ackStream{call: call}
		d.stream = s
		go func() {
			defer cancel()
			for {
				_, err := call.Recv()
				s.mu.Lock()
				if err != nil {
					atomic.StoreInt32(&s.failed, 1)
					for _, f := range s.pending {
						f(err)
					}
					s.pending = nil
					s.mu.Unlock()
					return
				}
				f := s.pending[0]
				s.pending = s.pending[1:]
				s.mu.Unlock()
				f(nil)
			}
		}()
	}
	s := d.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if atomic.LoadInt32(&s.failed) == 1 {
		return io.EOF
	}
	s.pending = append(s.pending, done)
	s.call.Send(&pb.ProduceRequest{Record: &pb.Record{Value: value}}) // Recv reports any error
	return nil
}

func (d *driver) Leader() (string, error) {
	l, err := d.servers()
	if err != nil {
		return "", err
	}
	for _, s := range l {
		for i, a := range strings.Split(*url, ",") {
			if s.IsLeader && s.RpcAddr == a {
				return strings.Split(*names, ",")[i], nil
			}
		}
	}
	return "", fmt.Errorf("no leader in %v", l)
}

func main() {
	flag.Parse()
	bench.Main(&driver{})
}
