package consumer

import (
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Types of the records of a consumer group. Type 4, the metadata of its topics, is written no more
// since Kafka 4.1 (KIP-1101).
var (
	// the group's epoch
	epochType = &member.Type{Number: 3, New: member.Empty[member.GroupEpoch]}
	// what a member said
	memberType = &member.Type{Number: 5, Each: true, New: member.Empty[member.Subscriber]}
	// the epoch that targets are for
	targetEpochType = &member.Type{Number: 6, New: member.Empty[member.TargetEpoch]}
	// what a member is to have
	targetType = &member.Type{Number: 7, Each: true, New: member.Empty[member.Target]}
	// what a member has
	currentType = &member.Type{Number: 8, Each: true, New: member.Empty[member.Holding]}
	// the topics that match a regular expression
	regexType = &member.Type{Number: 16, Each: true, New: member.Empty[member.Matches]}

	types = []*member.Type{epochType, memberType, targetEpochType, targetType, currentType, regexType}
)
