//go:build race

package invariants

const raceBuild = true
