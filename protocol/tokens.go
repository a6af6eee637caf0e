package protocol

// ForceExpireTokenMS is a special ExpireDelegationToken period that lets a principal with ALTER on
// the cluster expire any user's token. It is a Troupe extension: in Kafka, any negative period
// expires the token immediately, but only for its owner and renewers. Kafka's tools send -1, which
// retains that meaning.
const ForceExpireTokenMS = -2
