// A client of a cluster, built like that of the book "Distributed Services with Go": a resolver asks one server for the
// addresses of all, and a picker chooses one of them for each call.
//
//	client proglog:///HOST:PORT
//
// It appends each line of standard input, reads that record, and prints it. All calls go through one connection of
// gRPC, which is made of one to each server.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"

	"proglog/logv1"
)

func main() {
	// A call that finds its connection closed waits for the next one instead of failing.
	patient := grpc.WithDefaultCallOptions(grpc.WaitForReady(true))
	connection, err := grpc.Dial(os.Args[1], grpc.WithInsecure(), patient)
	if err != nil {
		log.Fatal(err)
	}
	client := logv1.NewLogClient(connection)
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		value, err := appendAndRead(client, lines.Bytes())
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", value)
	}
}

func appendAndRead(client logv1.LogClient, value []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	appended, err := client.Produce(ctx, &logv1.ProduceRequest{Record: &logv1.Record{Value: value}})
	if err != nil {
		return nil, fmt.Errorf("Produce: %w", err)
	}
	read, err := client.Consume(ctx, &logv1.ConsumeRequest{Offset: appended.Offset})
	if err != nil {
		return nil, fmt.Errorf("Consume: %w", err)
	}
	return read.Record.Value, nil
}
