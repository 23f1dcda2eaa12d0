package main

import (
	"bytes"
	"fmt"
	"strconv"
	"time"
)

// timestampSize is the length of the decimal timestamp at the start of a record.
const timestampSize = 19

// newPayload returns a record of pseudo-random letters. It is the same in every
// run, so that one run can verify the records of another.
func newPayload() []byte {
	value := make([]byte, *recordSize)
	state := uint32(2463534242) // xorshift32
	for i := range value {
		state ^= state << 13
		state ^= state >> 17
		state ^= state << 5
		value[i] = 'a' + byte(state%26)
	}
	return value
}

// withTimestamp returns a copy of payload that starts with the current time.
func withTimestamp(payload []byte) []byte {
	value := append([]byte(nil), payload...)
	copy(value, fmt.Sprintf("%0*d", timestampSize, time.Now().UnixNano()))
	return value
}

// age returns the time since withTimestamp created value.
func age(value []byte) time.Duration {
	return time.Since(time.Unix(0, must(strconv.ParseInt(string(value[:timestampSize]), 10, 64))))
}

// verifyRecord exits unless value equals payload, apart from the timestamp.
func verifyRecord(value, payload []byte) {
	if len(value) != len(payload) {
		check(fmt.Errorf("read a record of %d bytes, expected %d", len(value), len(payload)))
	}
	if !bytes.Equal(value[timestampSize:], payload[timestampSize:]) {
		check(fmt.Errorf("read a record that was not written: %.64q", value))
	}
}

// verifyLog reads a log, and exits unless it holds exactly count copies of payload.
func verifyLog(d driver, log string, count int, payload []byte) {
	found := 0
	check(d.Read(log, func(value []byte) {
		verifyRecord(value, payload)
		found++
	}))
	if found != count {
		check(fmt.Errorf("read %d records from %s, expected %d", found, log, count))
	}
}
