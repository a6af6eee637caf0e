package resources

// checkAccess returns nil, because nodes do not run on Windows.
func checkAccess(string) error { return nil }
