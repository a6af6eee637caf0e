package consumer

import (
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Types of the records of a consumer group. Type 4, the metadata of its topics, is written no more
// since Kafka 4.1 (KIP-1101).
var (
	// the group's epoch
	epochType = &member.RecordType{Number: 3, New: member.NewValue[member.GroupEpoch]}
	// what a member said
	memberType = &member.RecordType{Number: 5, HasSubject: true, New: member.NewValue[member.Metadata]}
	// the epoch that targets are for
	targetEpochType = &member.RecordType{Number: 6, New: member.NewValue[member.TargetEpoch]}
	// what a member is to have
	targetType = &member.RecordType{Number: 7, HasSubject: true, New: member.NewValue[member.TargetAssignment]}
	// what a member has
	currentType = &member.RecordType{Number: 8, HasSubject: true, New: member.NewValue[member.CurrentAssignment]}
	// the topics that match a regular expression
	regexType = &member.RecordType{Number: 16, HasSubject: true, New: member.NewValue[member.ResolvedRegex]}

	types = []*member.RecordType{epochType, memberType, targetEpochType, targetType, currentType, regexType}
)
