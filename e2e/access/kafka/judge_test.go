//go:build kafka

package kafka

import (
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/javatools"
)

// judge is Kafka's StandardAuthorizer, in a process of its own.
type judge struct{ *javatools.Java }

// newJudge starts a judge, which ends with the test.
func newJudge(t *testing.T) judge {
	t.Helper()
	return judge{javatools.StartJava(t, filepath.Join("testdata", "Judge.java"))}
}

func (j judge) ask(s set) (v verdict) {
	j.Call(s, &v)
	return v
}
