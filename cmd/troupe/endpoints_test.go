package main

import (
	"reflect"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/localnode"
)

func TestLocalEndpointsPreferListenersWithoutPortMapping(t *testing.T) {
	got := localEndpoints(&config.Config{}, broker.Addresses{HTTP: "0.0.0.0:5", Kafka: []broker.ListenerAddress{
		{Name: "PLAINTEXT", Listen: "[::]:1", Advertised: "localhost:2"},
		{Name: "SASL_SSL", Listen: "10.0.0.1:3", Advertised: "node1:3"},
	}})
	want := localnode.Endpoints{HTTP: "127.0.0.1:5", Kafka: []localnode.Listener{
		{Local: "10.0.0.1:3", Advertised: "node1:3", TLS: true, SASL: true},
		{Local: "127.0.0.1:1", Advertised: "localhost:2"},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
