// Appends records from 64 goroutines that share their requests, with gRPC.
// Records that arrive during a request are sent together in the next one, which is
// much faster than a request for each. See grpc_client.go for the set-up.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"runtime"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	pb "proglog/log/v1"
)

const requestBytesMax = 64 << 10

type pending struct {
	value  []byte
	offset uint64
	done   chan error
}

// A Writer is the queue of a log's unsent records. It is safe for concurrent use.
type Writer chan *pending

// Append returns the record's offset once it is committed. The records of one
// request succeed or fail together.
func (w Writer) Append(value []byte) (uint64, error) {
	p := &pending{value: value, done: make(chan error, 1)}
	w <- p
	err := <-p.done
	return p.offset, err
}

// Run sends the queued records, one request at a time, until the writer is closed.
func (w Writer) Run(client pb.LogClient, log string) {
	for first := range w {
		runtime.Gosched() // Let the callers of the previous request join this one.
		batch := []*pending{first}
		for size := len(first.value); len(w) > 0 && size < requestBytesMax; {
			next := <-w
			batch, size = append(batch, next), size+len(next.value)+1
		}
		request := &pb.ProduceRequest{Log: log}
		for _, p := range batch {
			request.Records = append(request.Records, &pb.Record{Value: p.value})
		}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		response, err := client.Produce(ctx, request)
		cancel()
		for i, p := range batch {
			p.offset = response.GetOffset() + uint64(i)
			p.done <- err
		}
	}
}

func main() {
	dir := os.Getenv("CONFIG_DIR")
	pair, _ := tls.LoadX509KeyPair(dir+"/root-client.pem", dir+"/root-client-key.pem")
	ca, _ := os.ReadFile(dir + "/ca.pem")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots}
	conn, _ := grpc.Dial(os.Getenv("ADDR"), grpc.WithTransportCredentials(credentials.NewTLS(config)))
	writer, offsets := make(Writer, 1024), make(chan uint64)
	go writer.Run(pb.NewLogClient(conn), "default")
	for n := 0; n < 64; n++ {
		go func() {
			offset, err := writer.Append([]byte("hello"))
			if err != nil {
				panic(err)
			}
			offsets <- offset
		}()
	}
	for n := 0; n < 64; n++ {
		fmt.Println(<-offsets)
	}
}
