//go:build kafka

package kafka

import (
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/javatools"
)

// javaAuthorizer runs Kafka's StandardAuthorizer in a subprocess.
type javaAuthorizer struct{ *javatools.Java }

// startJavaAuthorizer starts the subprocess and stops it during test cleanup.
func startJavaAuthorizer(t *testing.T) javaAuthorizer {
	t.Helper()
	return javaAuthorizer{javatools.StartJava(t, filepath.Join("testdata", "Judge.java"))}
}

func (j javaAuthorizer) evaluate(s aclScenario) (v verdict) {
	j.Call(s, &v)
	return v
}
