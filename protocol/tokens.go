package protocol

// EndAnyTokenMS is the period in ExpireDelegationToken, in ms, by which who may alter the cluster
// ends a token of somebody else. Kafka has no way to do that: to it every negative period says "at
// once", for owner and renewers alone. Its tools say -1, which means just that here, too.
const EndAnyTokenMS = -2
