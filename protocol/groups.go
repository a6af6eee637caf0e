package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// groupRequestWalkers holds walkers for requests whose size grows with the group. Each skips the
// body up to the trailing tagged fields. A test covers every version that kmsg supports.
var groupRequestWalkers = map[kmsg.Key]func(w *bodyWalker, version int16){
	kmsg.JoinGroup:       walkJoinGroup,
	kmsg.SyncGroup:       walkSyncGroup,
	kmsg.OffsetCommit:    walkOffsetCommit,
	kmsg.TxnOffsetCommit: walkTxnOffsetCommit,
}

func walkJoinGroup(w *bodyWalker, version int16) {
	const ( // first version with each feature
		rebalances = 1
		instances  = 5
		flexible   = 6
		reasons    = 8
	)
	w.flexible = version >= flexible

	w.skipString() // group
	w.skip(4)      // session timeout
	if version >= rebalances {
		w.skip(4)
	}
	w.skipString() // member
	if version >= instances {
		w.skipString()
	}
	w.skipString() // protocol type
	w.skipNamedPayloads()
	if version >= reasons {
		w.skipString()
	}
}

func walkSyncGroup(w *bodyWalker, version int16) {
	const ( // first version with each feature
		instances = 3
		flexible  = 4
		protocols = 5
	)
	w.flexible = version >= flexible

	w.skipString() // group
	w.skip(4)      // generation
	w.skipString() // member
	if version >= instances {
		w.skipString()
	}
	if version >= protocols {
		w.skipString()
		w.skipString()
	}
	w.skipNamedPayloads()
}

// skipNamedPayloads skips an array of (string, bytes) pairs: JoinGroup protocols or SyncGroup
// assignments.
func (w *bodyWalker) skipNamedPayloads() {
	for range w.array() {
		w.skipString()
		w.skipBytes()
		w.skipFlexibleTags()
	}
}

func walkOffsetCommit(w *bodyWalker, version int16) {
	const ( // first version with each feature, unless noted
		members       = 1
		timestamps    = 1 // the only version
		retention     = 2
		lastRetention = 4 // the last version
		epochs        = 6
		instances     = 7
		flexible      = 8
		ids           = 10
	)
	w.flexible = version >= flexible

	w.skipString() // group
	if version >= members {
		w.skip(4) // generation
		w.skipString()
	}
	if version >= instances {
		w.skipString()
	}
	if version >= retention && version <= lastRetention {
		w.skip(8)
	}

	partitionBytes := int64(4 + 8) // partition index and offset
	if version == timestamps {
		partitionBytes += 8
	}
	if version >= epochs {
		partitionBytes += 4
	}
	w.skipOffsets(partitionBytes, version >= ids)
}

func walkTxnOffsetCommit(w *bodyWalker, version int16) {
	const ( // first version with each feature
		epochs   = 2
		flexible = 3
		members  = 3
		ids      = 6
	)
	w.flexible = version >= flexible

	w.skipString() // transactional id
	w.skipString() // group
	w.skip(8 + 2)  // producer
	if version >= members {
		w.skip(4) // generation
		w.skipString()
		w.skipString() // instance
	}

	partitionBytes := int64(4 + 8)
	if version >= epochs {
		partitionBytes += 4
	}
	w.skipOffsets(partitionBytes, version >= ids)
}

// skipOffsets skips the topics of an offset commit. partitionBytes is the size of the fixed fields
// before each partition's metadata. ids selects topic IDs instead of names.
func (w *bodyWalker) skipOffsets(partitionBytes int64, ids bool) {
	for range w.array() {
		if ids {
			w.skip(16)
		} else {
			w.skipString()
		}
		for range w.array() {
			w.skip(partitionBytes)
			w.skipString()
			w.skipFlexibleTags()
		}
		w.skipFlexibleTags()
	}
}
