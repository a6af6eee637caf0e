//go:build clients

package clients

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// TestKgoSCRAM runs franz-go's SCRAM tests with both mechanisms. Its OAUTHBEARER test is omitted
// because Troupe rejects unsigned tokens.
func TestKgoSCRAM(t *testing.T) {
	c := troupetest.Start(t, troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512"))
	for bits, mechanism := range map[string]kadm.ScramMechanism{"256": kadm.ScramSha256, "512": kadm.ScramSha512} {
		set := []kadm.UpsertSCRAM{{User: "alice", Mechanism: mechanism, Iterations: 4096, Password: "secret"}}
		if all, err := kadm.NewClient(c.Client()).AlterUserSCRAMs(t.Context(), nil, set); err != nil ||
			all["alice"].Err != nil {
			t.Fatal(all, err)
		}
		test := exec.Command("go", "test", "-count=1", "-v", "-timeout", "5m", "-run", "^TestSCRAMAuth",
			"github.com/twmb/franz-go/pkg/kgo")
		test.Env = append(os.Environ(), "KGO_SEEDS="+c.Address(1),
			"KGO_TEST_SCRAM_SEEDS="+c.ListenerAddresses("SASL_PLAINTEXT")[0], "KGO_TEST_SCRAM=alice:secret:"+bits)
		out, err := test.CombinedOutput()
		if err != nil || strings.Count(string(out), "\n--- PASS: TestSCRAMAuth") != 2 {
			t.Errorf("SCRAM-SHA-%s: %v\n%s", bits, err, out)
		}
	}
}
