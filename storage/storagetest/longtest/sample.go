package longtest

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Size returns full with the "long" tag, and sample otherwise. Use it for the number of seeds,
// iterations or cases of a randomized or exhaustive test. Like Require, it must be called directly
// from the test function.
func Size[T any](sample, full T) T {
	if Enabled {
		return full
	}
	return sample
}

// Seed returns and logs the seed of a randomized test. The seed is fixed in the short run, so that
// its result depends only on the code, and random with the "long" tag. E2E_SEED overrides both.
// Like Require, it must be called directly from the test function.
func Seed(t testing.TB) uint64 {
	t.Helper()

	seed := Size(1, rand.Uint64())
	if text := os.Getenv("E2E_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("E2E_SEED must be an unsigned integer: %v", err)
		}
	}

	t.Logf("E2E_SEED=%d", seed)
	return seed
}
