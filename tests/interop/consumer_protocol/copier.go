// The copier of franz-go. copier.ts describes its input and output.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type command struct{ protocol, membership string }

func main() {
	var settings map[string]string
	check(json.Unmarshal([]byte(os.Args[1]), &settings))
	commands := make(chan command, 1)
	go func() {
		for {
			var next command
			must(fmt.Scanln(&next.protocol, &next.membership))
			commands <- next
		}
	}()
	for next := range commands {
		session := subscribe(settings, next)
		fmt.Println("started")
		for len(commands) == 0 {
			copyBatch(session)
		}
		session.Close()
	}
}

func subscribe(settings map[string]string, next command) *kgo.GroupTransactSession {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(settings["ssl.ca.location"])))
	pair := must(tls.LoadX509KeyPair(settings["ssl.certificate.location"], settings["ssl.key.location"]))
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(settings["bootstrap.servers"], ",")...),
		kgo.DialTLSConfig(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}),
		kgo.ClientID("franz-go"),
		kgo.TransactionalID("franz-go"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumerGroup("copiers"),
		kgo.ConsumeRegex(),
		kgo.ConsumeTopics("^in-[0-9]+$"),
		kgo.OnPartitionsAssigned(report("assigned")),
		kgo.OnPartitionsRevoked(report("revoked")),
		kgo.OnPartitionsLost(report("lost")),
	}
	if next.protocol == "classic" {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()))
	} else {
		options = append(options, kgo.ServerSideBalancer())
	}
	if next.membership == "static" {
		options = append(options, kgo.InstanceID("franz-go"))
	}
	return must(kgo.NewGroupTransactSession(options...))
}

func copyBatch(session *kgo.GroupTransactSession) {
	ctx := context.Background()
	pollCtx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	var copies []*kgo.Record
	for _, record := range session.PollFetches(pollCtx).Records() {
		copies = append(copies, &kgo.Record{Topic: "copies", Value: record.Value})
	}
	if len(copies) == 0 {
		return
	}
	check(session.Begin())
	err := session.ProduceSync(ctx, copies...).FirstErr()
	must(session.End(ctx, err == nil))
}

func report(event string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		for topic, partitions := range topics {
			for _, partition := range partitions {
				fmt.Printf("%s %s-%d\n", event, topic, partition)
			}
		}
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
