package classic

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Unknown tags alias the request buffer and would prevent its garbage collection.
func TestCloneUniqueProtocolsDropsTags(t *testing.T) {
	input := kmsg.JoinGroupRequestProtocol{Name: "range", Metadata: []byte("m")}
	input.UnknownTags.Set(7, []byte("part of a large request"))
	got := CloneUniqueProtocols([]kmsg.JoinGroupRequestProtocol{input, input})
	if len(got) != 1 || got[0].UnknownTags.Len() != 0 || string(got[0].Metadata) != "m" {
		t.Errorf("got %+v, want one protocol without tags", got)
	}
}
