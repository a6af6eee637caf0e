package registryhook

import (
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/actors/web/registryapi"
)

// New returns the broker option that serves the registry on listen (host:port).
func New(listen string) *hooks.Registry {
	return &hooks.Registry{
		Listen:     listen,
		NewService: schemaregistry.New,
		NewHandler: registryapi.NewHandler,
		NewConsole: registryapi.NewConsole,
	}
}
