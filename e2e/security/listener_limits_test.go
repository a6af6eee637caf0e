package security

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
)

func TestLimitRequiresExistingListener(t *testing.T) {
	c := inprocess.Start(t)
	for name, want := range map[string]error{
		"listener.name.plaintext.max.connections":         nil,
		"listener.name.typo.max.connections":              kerr.InvalidRequest,
		"listener.name.typo.max.connection.creation.rate": kerr.InvalidRequest,
	} {
		for _, nodes := range [][]int32{nil, {1}} {
			r, err := c.Admin().AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: new("100")}}, nodes...)
			if err != nil || !errors.Is(r[0].Err, want) {
				t.Errorf("%s on nodes %v: got %+v (%v), want %v", name, nodes, r, err, want)
			}
		}
	}
}
