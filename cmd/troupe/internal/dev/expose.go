package dev

import (
	"fmt"
	"strings"
)

// exposeSettings returns the name=value settings that bind the client ports of n on all interfaces.
// Peers and advertised addresses stay on loopback, so a container must publish the same port
// numbers.
func (o *Options) exposeSettings(n Node) []string {
	if !o.Expose {
		return nil
	}

	all := []string{
		"security.insecure=true",
		fmt.Sprintf("control.listen=127.0.0.1:%d", n.Port+1), fmt.Sprintf("bulk.listen=127.0.0.1:%d", n.Port+3),
	}
	if n.RegistryURL != "" {
		all = append(all, registrySetting+"="+strings.Replace(n.RegistryURL, "127.0.0.1", "0.0.0.0", 1),
			"schema.registry.advertised.url="+n.RegistryURL)
	}

	if o.Secure != nil {
		return append(all, fmt.Sprintf("listeners=%s://0.0.0.0:%d", o.Secure.options.Protocol(), n.Port))
	}
	return append(all, fmt.Sprintf("listeners=PLAINTEXT://0.0.0.0:%d", n.Port), "console.enabled=true")
}
