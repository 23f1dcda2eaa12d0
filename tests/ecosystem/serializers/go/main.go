// Command serializers writes and reads orders with franz-go's registry client, hamba/avro
// and Go's Protobuf runtime. Unlike Confluent's client for Python, it registers .proto text.
//
//	serializers SCHEMAS write|read BROKER REGISTRY TOPIC avro|protobuf
//
// "write" produces the orders below. "read" fails unless a topic holds exactly those orders.
package main

import (
	"context"
	"log"
	"math/big"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A sample is a value with its message indexes, its encoding, and a test for equality.
type sample struct {
	indexes []int
	payload []byte
	equals  func(payload []byte) bool
}

// A format describes the schemas and the samples of a topic.
type format struct {
	kind      sr.SchemaType
	suffix    string
	reference string
	samples   func() []sample
}

var formats = map[string]format{
	"avro":     {sr.TypeAvro, ".avsc", "shop.people.Customer", avroSamples},
	"protobuf": {sr.TypeProtobuf, ".proto", "customer.proto", protobufSamples},
}

func main() {
	action, broker, url, topic := os.Args[2], os.Args[3], os.Args[4], os.Args[5]
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	registry := must(sr.NewClient(sr.URLs(url)))
	if action == "write" {
		write(ctx, broker, registry, topic, formats[os.Args[6]])
	} else {
		read(ctx, broker, registry, topic, formats[os.Args[6]])
	}
}

func write(ctx context.Context, broker string, registry *sr.Client, topic string, f format) {
	register := func(subject, text string, kind sr.SchemaType, references ...sr.SchemaReference) int {
		schema := sr.Schema{Schema: text, Type: kind, References: references}
		return must(registry.RegisterSchema(ctx, subject, schema, -1, -1))
	}
	reference := sr.SchemaReference{Name: f.reference, Subject: topic + "-customer", Version: 1}
	register(reference.Subject, readSchema("customer"+f.suffix), f.kind)
	valueID := register(topic+"-value", readSchema("order"+f.suffix), f.kind, reference)
	keyID := register(topic+"-key", `"long"`, sr.TypeAvro)

	client := must(kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic)))
	defer client.Close()
	var header sr.ConfluentHeader
	for number, s := range f.samples() {
		key := must(avro.Marshal(avro.MustParse(`"long"`), int64(number)))
		check(client.ProduceSync(ctx, &kgo.Record{
			Key:   append(must(header.AppendEncode(nil, keyID, nil)), key...),
			Value: append(must(header.AppendEncode(nil, valueID, s.indexes)), s.payload...),
		}).FirstErr())
	}
}

func read(ctx context.Context, broker string, registry *sr.Client, topic string, f format) {
	client := must(kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic)))
	defer client.Close()
	samples := f.samples()
	var records []*kgo.Record
	for len(records) < len(samples) {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		records = append(records, fetches.Records()...)
	}
	if len(records) > len(samples) {
		log.Fatalf("the topic has %d records", len(records))
	}
	var header sr.ConfluentHeader
	for number, s := range samples {
		id, payload, err := header.DecodeID(records[number].Value)
		check(err)
		if must(registry.SchemaByID(ctx, id)).Schema != readSchema("order"+f.suffix) {
			log.Fatalf("record %d has the wrong schema %d", number, id)
		}
		var indexes []int
		if f.kind == sr.TypeProtobuf {
			indexes, payload, err = header.DecodeIndex(payload, 0)
			check(err)
		}
		if !slices.Equal(indexes, s.indexes) || !s.equals(payload) {
			log.Fatalf("record %d is %v %x, not %v %x", number, indexes, payload, s.indexes, s.payload)
		}
	}
}

type customer struct {
	FullName string  `avro:"full_name"`
	Email    *string `avro:"email"`
}

type item struct {
	SKU    string  `avro:"sku"`
	Weight float64 `avro:"weight"`
}

type order struct {
	ID        int64          `avro:"id"`
	Token     string         `avro:"token"`
	Customer  customer       `avro:"customer"`
	Total     *big.Rat       `avro:"total"`
	Placed    time.Time      `avro:"placed"`
	Due       time.Time      `avro:"due"`
	Slot      time.Duration  `avro:"slot"`
	State     string         `avro:"state"`
	Coupon    any            `avro:"coupon"`
	Counts    map[string]int `avro:"counts"`
	Signature []byte         `avro:"signature"`
	Items     []item         `avro:"items"`
}

func avroSamples() []sample {
	// The parser remembers the customer for the reference of the order.
	avro.MustParse(readSchema("customer.avsc"))
	schema := avro.MustParse(readSchema("order.avsc"))
	total, _ := new(big.Rat).SetString("-1234567890123456789012.30")
	first := order{
		ID:        1<<62 + 1,
		Token:     "123e4567-e89b-42d3-a456-426614174000",
		Customer:  customer{"Zoë 🛒", new("zoe@example.com")},
		Total:     total,
		Placed:    time.Date(2026, 3, 4, 5, 6, 7, 123456000, time.UTC),
		Due:       time.Date(1969, 12, 31, 0, 0, 0, 0, time.UTC),
		Slot:      24*time.Hour - time.Millisecond,
		State:     "PAID",
		Coupon:    "SPRING",
		Counts:    map[string]int{"a": -1},
		Signature: []byte{0, 0xff, 0xfe},
		Items:     []item{{"x", 0.1}},
	}
	second, third := first, first
	second.ID, second.Customer, second.Coupon = 7, customer{}, int64(15)
	third.Coupon, third.Counts, third.Items = nil, map[string]int{}, []item{}

	var samples []sample
	for _, expected := range []order{first, second, third} {
		samples = append(samples, sample{
			payload: must(avro.Marshal(schema, expected)),
			equals: func(payload []byte) bool {
				var actual order
				check(avro.Unmarshal(schema, payload, &actual))
				return reflect.DeepEqual(actual, expected)
			},
		})
	}
	return samples
}

// orderText is an order in Protobuf's text format.
const orderText = `
	id: 4611686018427387905
	customer { full_name: "Zoë 🛒" email: "" }
	total { value: "\xe5\xdb\x64\xe0\xef\x5f\x93\x69\x50\x12" precision: 24 scale: 2 }
	fee { currency_code: "EUR" units: 2 nanos: 500000000 }
	placed { seconds: 1772600767 nanos: 123456000 }
	wait { seconds: -1 nanos: -5 }
	serial { value: 18446744073709551615 }
	extra { fields { key: "tags" value { list_value { values: [
		{ string_value: "gift" }, { number_value: 1.5 },
		{ null_value: NULL_VALUE }, { bool_value: true }
	] } } } }
	detail { type_url: "type.googleapis.com/shop.people.Customer" value: "\x0a\x02Bo" }
	state: PAID
	percent: -15
	signature: "\x00\xff\xfe"
	counts { key: "a" value: -1 }
	items { sku: "x" weight: 0.1 }`

func protobufSamples() []sample {
	sources := &protocompile.SourceResolver{ImportPaths: []string{os.Args[1]}}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(sources)}
	messages := must(compiler.Compile(context.Background(), "order.proto"))[0].Messages()
	order, refund := messages.ByName("Order"), messages.ByName("Refund")
	return []sample{
		protobufSample(order, orderText),
		protobufSample(order, "state: 7"),
		protobufSample(refund, "lines {}"),
		protobufSample(refund.Messages().ByName("Line"), "serials: [9223372036854775808, 0]"),
	}
}

func protobufSample(descriptor protoreflect.MessageDescriptor, text string) sample {
	expected := dynamicpb.NewMessage(descriptor)
	check(prototext.Unmarshal([]byte(text), expected))
	var indexes []int
	for d := protoreflect.Descriptor(descriptor); d.Parent() != nil; d = d.Parent() {
		indexes = slices.Insert(indexes, 0, d.Index())
	}
	return sample{indexes, must(proto.Marshal(expected)), func(payload []byte) bool {
		actual := dynamicpb.NewMessage(descriptor)
		check(proto.Unmarshal(payload, actual))
		return proto.Equal(actual, expected)
	}}
}

func readSchema(name string) string {
	return string(must(os.ReadFile(filepath.Join(os.Args[1], name))))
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
