package classic

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

// The record encoding must be stable because other versions and Kafka's tools read it.
func TestGroupRecordEncodingGolden(t *testing.T) {
	instance := "i"
	service := &Service{}
	service.manager = offsets.New(offsets.Config{}, service)
	service.manager.CreateGroup(7, "g")
	g := service.lookupGroup("g")
	g.generation, g.protocolType, g.protocol, g.leader = 3, ConsumerType, "range", "m"
	g.appendMember(&groupMember{Member: Member{
		ID: "m", Instance: &instance, ClientID: "c", ClientHost: "/h", SessionMS: 10, RebalanceMS: 20,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("topics")}},
	}})
	r := g.metadataRecord(9, map[string][]byte{"m": []byte("all")})
	key, value :=
		"0002000167", "00030008636f6e73756d6572"+"00000003"+"000572616e6765"+"00016d"+"0000000000000009"+"00000001"+
			"00016d"+"000169"+"000163"+"00022f68"+"00000014"+"0000000a"+"00000006746f70696373"+"00000003616c6c"
	goldentest.CheckHex(t, r.Key, key)
	goldentest.CheckHex(t, r.Value, value)
}
