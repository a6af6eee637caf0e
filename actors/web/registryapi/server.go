package registryapi

// getClusterID reports Confluent's default registry name, because a cluster has only one registry.
func getClusterID(r *request) (any, error) {
	clusters := map[string]string{"kafka-cluster": r.service.ClusterID(), "schema-registry-cluster": "schema-registry"}
	return map[string]any{"id": "", "scope": map[string]any{"path": []string{}, "clusters": clusters}}, nil
}

func getServerVersion(r *request) (any, error) {
	return map[string]string{"version": r.service.BuildVersion()}, nil
}
