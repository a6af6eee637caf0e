package batch

// MaxBytes is the maximum size of a stored record batch: 32 MiB minus the header of the Raft entry
// that contains the batch. It is the upper limit of the max.message.bytes topic setting.
const MaxBytes = 32<<20 - 24
