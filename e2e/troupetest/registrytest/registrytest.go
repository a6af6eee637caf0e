package registrytest

import (
	"github.com/troupe-mq/troupe/actors/web/registryapi"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Enable serves the schema registry on every broker. Connect to [troupetest.Cluster.RegistryURLs].
func Enable() troupetest.Option { return troupetest.Internal(registryapi.Hook("127.0.0.1:0")) }
