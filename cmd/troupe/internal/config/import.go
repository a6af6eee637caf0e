package config

import (
	"errors"
	"fmt"
	"strings"
)

// Import makes of a server.properties of Kafka the troupe.yaml that says the same, passwords
// included, and tells what of it has no effect here. The error joins everything that is wrong.
func Import(file string, known Catalog) (text string, warnings []string, err error) {
	r := newResolver(Sources{Catalog: known, KeepPlaceholders: true})
	r.properties(file)
	r.expandAll(true)
	r.resolve()
	r.unused()
	var b strings.Builder
	for _, name := range sorted(r.from) {
		if name != "broker.id" && (known.Unused == nil || !known.Unused(name)) {
			fmt.Fprintf(&b, "%s: %q\n", name, r.values[name])
		}
	}
	return b.String(), r.warnings, errors.Join(r.wrong...)
}
