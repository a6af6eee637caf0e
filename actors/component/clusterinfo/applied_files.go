package clusterinfo

// AppliedFilePrefix starts the names of the cluster-wide broker settings in which `troupe apply`
// records the applied files.
const AppliedFilePrefix = "troupe.applied."
