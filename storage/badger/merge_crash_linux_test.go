package badger

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The child kills itself while it commits a merged pack, or frees the packs that it has replaced.
func TestKillDuringMerging(t *testing.T) {
	longtest.Require(t)
	for _, extents := range []bool{false, true} {
		t.Run(fmt.Sprint("extents=", extents), func(t *testing.T) {
			o := testOptions(t, t.TempDir())
			o.DisableExtents = !extents

			for percent := 0; percent <= 100; percent += 20 {
				t.Setenv(crashMergeEnv, fmt.Sprint(extents, percent))
				acked := runAndKillWriter(t, o.Dir, polltest.HangTimeout)

				s := mustOpenWith(t, o)
				checkAcked(t, s, acked)
				if extents && s.Usage().InExtents == 0 {
					t.Error("the child wrote no extents")
				}
				mustClose(t, s)
			}
		})
	}
}
