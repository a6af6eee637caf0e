package metadata

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestMirrorSizeLimitCountsEverySourceField(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[MirrorSource]()) {
		if field.Type != reflect.TypeFor[string]() {
			continue
		}

		mirror := Mirror{SourceClusterID: "source"}
		reflect.ValueOf(&mirror.Source).Elem().FieldByIndex(field.Index).SetString(strings.Repeat("x", maxMirrorBytes))

		create := AlterMirror{Name: "m", Create: &mirror}
		if err := create.apply(NewMachine().Image(), &Result{}); err == nil || err.Kafka != kerr.PolicyViolation {
			t.Errorf("oversized %s: got %v, want POLICY_VIOLATION", field.Name, err)
		}
	}
}
