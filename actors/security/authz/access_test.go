package authz

import "testing"

// allowOnly permits a single operation.
type allowOnly Operation

func (o allowOnly) Allows(_ Client, requested Operation, _ Resource) bool {
	return requested == Operation(o)
}
func (o allowOnly) AllowsAny(Client, Operation, Kind) bool { return false }

// The bits were compared with Kafka 4.4.
func TestOperations(t *testing.T) {
	for r, want := range map[Resource]int32{
		{Topic, "t"}:    3576,
		ClusterResource: 8096,
		{Group, "g"}:    1<<Read | 1<<Delete | 1<<Describe | 1<<DescribeConfigs | 1<<AlterConfigs,
	} {
		if got := AuthorizedOperations(AllowAll{}, Client{}, r); got != want {
			t.Errorf("%v: got %d, want %d", r, got, want)
		}
	}
	if got := AuthorizedOperations(allowOnly(Write), Client{}, Resource{Topic, "t"}); got != 1<<Write {
		t.Errorf("topic: got %d, want only the Write bit", got)
	}
	if got := AuthorizedOperations(allowOnly(Write), Client{}, Resource{Group, "g"}); got != 0 {
		t.Errorf("group: got %d, want 0 because groups do not support Write", got)
	}
}

func TestNames(t *testing.T) {
	for kind, all := range supportedOperations {
		for _, o := range all {
			if o.String() == "" || kind.String() == "" {
				t.Errorf("operation %d on kind %d has no name", o, kind)
			}
		}
	}
	if got := Anonymous.String(); got != "User:ANONYMOUS" {
		t.Error(got)
	}
}
