package registrytest

import (
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Enable serves the schema registry on every broker. Connect to [troupetest.Cluster.RegistryURLs].
func Enable() troupetest.Option { return troupetest.Internal(registryhook.New("127.0.0.1:0")) }
