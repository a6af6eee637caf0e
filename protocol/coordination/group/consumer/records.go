package consumer

import (
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Consumer group record types. Type 4 (partition metadata) has been obsolete since Kafka 4.1
// (KIP-1101).
var (
	// the group's epoch
	epochType = &member.RecordType{Number: 3, New: member.NewValue[member.GroupEpoch]}
	// member metadata
	memberType = &member.RecordType{Number: 5, HasSubject: true, New: member.NewValue[member.Metadata]}
	// target assignment epoch
	targetEpochType = &member.RecordType{Number: 6, New: member.NewValue[member.TargetEpoch]}
	// member target assignment
	targetType = &member.RecordType{Number: 7, HasSubject: true, New: member.NewValue[member.TargetAssignment]}
	// member current assignment
	currentType = &member.RecordType{Number: 8, HasSubject: true, New: member.NewValue[member.CurrentAssignment]}
	// the topics that match a regular expression
	regexType = &member.RecordType{Number: 16, HasSubject: true, New: member.NewValue[member.ResolvedRegex]}

	recordTypes = []*member.RecordType{epochType, memberType, targetEpochType, targetType, currentType, regexType}
)
