package main

import (
	"strings"
	"sync/atomic"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/base"
)

func init() {
	balancer.Register(base.NewBalancerBuilder(name, pickers{}, base.Config{}))
}

type pickers struct{}

// Build is called whenever a connection to a server is made or lost.
func (pickers) Build(info base.PickerBuildInfo) balancer.Picker {
	built := &picker{}
	for connection, server := range info.ReadySCs {
		if server.Address.Attributes.Value(isLeader) == true {
			built.leader = connection
		} else {
			built.followers = append(built.followers, connection)
		}
	}
	return built
}

// picker sends reads to the followers in turn, and everything else to the leader.
type picker struct {
	leader    balancer.SubConn
	followers []balancer.SubConn
	reads     uint64
}

func (p *picker) Pick(call balancer.PickInfo) (balancer.PickResult, error) {
	picked := p.leader
	if strings.Contains(call.FullMethodName, "Consume") && len(p.followers) > 0 {
		read := atomic.AddUint64(&p.reads, 1)
		picked = p.followers[read%uint64(len(p.followers))]
	}
	if picked == nil {
		// The call waits for the next picker.
		return balancer.PickResult{}, balancer.ErrNoSubConnAvailable
	}
	return balancer.PickResult{SubConn: picked}, nil
}
