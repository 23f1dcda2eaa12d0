package main

import (
	"errors"
	"runtime"
)

// A batcher is a driver that can append several records in one round trip.
type batcher interface {
	// OpenBatches returns a function that appends records to a log, and waits for
	// their acknowledgement. That function is not safe for concurrent use.
	OpenBatches(log string) func(values [][]byte) error
}

// A combiner sends the records of concurrent writers together, as a client
// library would. It has one batch in flight, and the next one forms meanwhile.
type combiner struct {
	waiting chan combinedAppend
}

// A combinedAppend is a record, and the channel that receives its result.
type combinedAppend struct {
	value  []byte
	result chan error
}

// newCombiner returns a combiner for up to -in-flight writers of one log.
func newCombiner(d driver, log string) *combiner {
	b, ok := d.(batcher)
	if !ok {
		check(errors.New("cannot combine appends: the protocol has no batches"))
	}
	c := &combiner{waiting: make(chan combinedAppend, *inFlight)}
	go c.run(b.OpenBatches(log))
	return c
}

// Append appends one record and waits for its acknowledgement.
func (c *combiner) Append(value []byte) error {
	result := make(chan error, 1)
	c.waiting <- combinedAppend{value, result}
	return <-result
}

func (c *combiner) run(send func(values [][]byte) error) {
	for first := range c.waiting {
		runtime.Gosched() // Let the writers of the previous batch join this one.
		values, results := [][]byte{first.value}, []chan error{first.result}
		for len(c.waiting) > 0 {
			next := <-c.waiting
			values, results = append(values, next.value), append(results, next.result)
		}
		err := send(values)
		for _, result := range results {
			result <- err
		}
	}
}
