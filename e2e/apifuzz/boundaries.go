package apifuzz

import (
	"fmt"
	"reflect"
)

// validBoundaries lists boundary and enum values by field name. Unlike type extremes, they pass
// validation and reach the handler logic.
var validBoundaries = map[string][]int64{
	"SessionTimeoutMillis":     {6_000, 1_800_000},
	"RebalanceTimeoutMillis":   {1, 6_000},
	"TransactionTimeoutMillis": {1, 900_000},
	"TimeoutMillis":            {1, 30_000},
	"MaxWaitMillis":            {1, 30_000},
	"NumPartitions":            {1, 100},
	"Count":                    {100, 1_000},
	"CoordinatorType":          {0, 1, 2},
	"ResourceType":             {2, 3, 4, 5, 6, 7, 8, 16, 32},
	"ResourcePatternType":      {1, 2, 3, 4},
	"PermissionType":           {1, 2, 3},
	"Operation":                {2, 3, 4, 13, 14},
	"Op":                       {0, 1, 2, 3},
	"Mechanism":                {1, 2},
	"Iterations":               {4_096, 16_384},
	"MatchType":                {0, 1, 2},
	"UpgradeType":              {1, 2, 3},
	"Timestamp":                {-3, -4, -5, -6, 1},
	"MaxLifetimeMillis":        {1, 604_800_000},
	"ShareSessionEpoch":        {-1, 0, 1},
	"MemberEpoch":              {-2, -1, 0},
	"AcknowledgeTypes[0]":      {0, 1, 2, 3, 4},
}

// boundaryValues returns the valid boundary values for an integer field.
func boundaryValues(name string, t reflect.Type) (all []extreme) {
	if !reflect.New(t).Elem().CanInt() {
		return nil
	}

	for _, n := range validBoundaries[name] {
		all = append(all, extreme{name: fmt.Sprint(n), set: func(v reflect.Value) { v.SetInt(n) }})
	}
	return all
}
