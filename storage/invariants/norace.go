//go:build !race

package invariants

const raceBuild = false
