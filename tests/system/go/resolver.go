package main

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/resolver"

	"proglog/logv1"
)

// Targets for this resolver begin with this name, which is also that of the balancer.
const name = "proglog"

const isLeader = "is_leader"

// Both are made once, because grpc-go before 1.35 compares pointers to attributes. With new ones for each answer, it
// would take all addresses for new and connect to them again, and each connection that it closes makes it ask again.
var leads, follows = attributes.New(isLeader, true), attributes.New(isLeader, false)

func init() {
	resolver.Register(resolvers{})
}

type resolvers struct{}

func (resolvers) Scheme() string { return name }

func (resolvers) Build(target resolver.Target, client resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	connection, err := grpc.Dial(target.Endpoint, grpc.WithInsecure())
	if err != nil {
		return nil, err
	}
	built := &serverResolver{client: client, connection: connection}
	built.ResolveNow(resolver.ResolveNowOptions{})
	return built, nil
}

// serverResolver asks one server where all of them are, and which one leads.
type serverResolver struct {
	mutex      sync.Mutex
	client     resolver.ClientConn
	connection *grpc.ClientConn
}

// ResolveNow is called when a connection to any server is lost, and before each attempt to make it again.
func (r *serverResolver) ResolveNow(resolver.ResolveNowOptions) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	answer, err := logv1.NewLogClient(r.connection).GetServers(ctx, &logv1.GetServersRequest{})
	if err != nil {
		r.client.ReportError(err)
		return
	}
	var addresses []resolver.Address
	for _, server := range answer.Servers {
		role := follows
		if server.IsLeader {
			role = leads
		}
		addresses = append(addresses, resolver.Address{Addr: server.RpcAddr, Attributes: role})
	}
	r.client.UpdateState(resolver.State{
		Addresses:     addresses,
		ServiceConfig: r.client.ParseServiceConfig(`{"loadBalancingConfig": [{"` + name + `": {}}]}`),
	})
}

func (r *serverResolver) Close() { r.connection.Close() }
