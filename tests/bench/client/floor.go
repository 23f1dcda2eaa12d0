package main

import (
	"context"

	pb "client/logv1"
)

// floorDriver drives the floor program in tests/bench/floor through gRPC. That
// program has a single log, and serves only Produce and one live reader.
type floorDriver struct {
	*grpcDriver
}

func newFloorDriver(address string) *floorDriver {
	return &floorDriver{connectGRPC(address)}
}

func (d *floorDriver) Create(string) error { return nil }

func (d *floorDriver) Delete(string) error { return nil }

func (d *floorDriver) Follow(log string, _ int, visit func([]byte)) error {
	call, err := dial(d.leader).ConsumeStream(context.Background(), &pb.ConsumeRequest{Log: log})
	if err != nil {
		return err
	}
	// The program delivers only the records that follow its response headers.
	if _, err := call.Header(); err != nil {
		return err
	}
	go func() { readerEnded(receive(call, visit)) }()
	return nil
}
