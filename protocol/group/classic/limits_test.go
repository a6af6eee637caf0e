package classic

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tags that nobody knows are parts of the request that they came in: whoever keeps one of them
// has all of it in memory.
func TestProtocolsKeepNoTags(t *testing.T) {
	said := kmsg.JoinGroupRequestProtocol{Name: "range", Metadata: []byte("m")}
	said.UnknownTags.Set(7, []byte("part of a large request"))
	kept := Once([]kmsg.JoinGroupRequestProtocol{said, said})
	if len(kept) != 1 || kept[0].UnknownTags.Len() != 0 || string(kept[0].Metadata) != "m" {
		t.Errorf("kept %+v", kept)
	}
}
