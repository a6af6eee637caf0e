package config

import (
	"errors"
	"fmt"
	"strings"
)

// Import converts a Kafka server.properties file to an equivalent troupe.yaml, including passwords.
// The warnings list ignored settings, and err joins all validation errors.
func Import(file string, known Catalog) (text string, warnings []string, err error) {
	r := newResolver(Sources{Catalog: known, KeepPlaceholders: true})
	r.loadProperties(file)
	r.expandAll(true)
	r.resolve()
	r.warnUnused()
	var b strings.Builder
	for _, name := range sortedKeys(r.sources) {
		if name != "broker.id" && (known.Unused == nil || !known.Unused(name)) {
			fmt.Fprintf(&b, "%s: %q\n", name, r.values[name])
		}
	}
	return b.String(), r.warnings, errors.Join(r.errs...)
}
