// Calls a method with grpc-go and round_robin: grpc-caller TARGET METHOD. Each line of input is a request in hex, and
// each line of output is its response in hex, or an error.
package main

import (
	"context"
	"fmt"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"
)

func main() {
	client, err := grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}]}`))
	if err != nil {
		panic(err)
	}

	for {
		var bytes []byte
		if _, err := fmt.Scanf("%x\n", &bytes); err != nil {
			return
		}
		// An empty message keeps unknown fields as bytes, so no generated code is needed.
		var request, response emptypb.Empty
		request.ProtoReflect().SetUnknown(bytes)
		if err := client.Invoke(context.Background(), os.Args[2], &request, &response); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Printf("%x\n", response.ProtoReflect().GetUnknown())
		}
	}
}
