package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func (s shell) awaitLog(pattern string) {
	s.t.Helper()
	polltest.Until(s.t, "the log matches "+pattern, func() bool {
		return regexp.MustCompile(pattern).MatchString(s.cluster.Log(1))
	})
}

// guideCommands returns the commands in a section of the troubleshooting guide.
func guideCommands(t *testing.T, heading string) (lines []string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/guides/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")

	for _, match := range regexp.MustCompile(`(?m)^troupe ([^#\n]+)`).FindAllStringSubmatch(section, -1) {
		lines = append(lines, match[1])
	}
	return lines
}

func TestFailedKafkaLoginIsAnEvent(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "SCRAM-SHA-256"))}
	s.login = []string{"-X", "sasl.mechanism=SCRAM-SHA-256", "-X", "user=nobody", "-X", "pass=wrong"}

	s.checkCommands(expect{line: "topic list", err: "authentication failed", code: 1})
	s.awaitLog(`event.{1,3}access.login_failed`)
}
