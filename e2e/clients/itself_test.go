//go:build clients

package clients

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// itselfWithin is how long franz-go's own test may take. It copies nine million records.
const itselfWithin = 15 * time.Minute

// TestFranzGoItself has franz-go's own test of transactions run against a cluster, at its default
// size, unless KGO_TEST_RECORDS is another: chains of programs that consume, transform and produce,
// whose members come and go, by each way to share partitions out.
func TestFranzGoItself(t *testing.T) {
	c := cluster.Start(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), itselfWithin)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", "test", "-count=1", "-v", "-timeout", itselfWithin.String(), "-run", "^TestTxnEtl$", "github.com/twmb/franz-go/pkg/kgo")
	cmd.Env = append(os.Environ(), "KGO_SEEDS="+strings.Join(c.Seeds(), ","), "KGO_TEST_RF=3")
	out, err := cmd.CombinedOutput()
	said := string(out[max(0, len(out)-8000):])
	if err != nil || !strings.Contains(said, "--- PASS: TestTxnEtl ") {
		t.Fatalf("%v\n%s", err, said)
	}
	t.Log(said)
}
