package sasl

import (
	"bytes"
	"cmp"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"math"
	"math/big"
	"slices"
)

// Decoys generates fake credentials for unknown users to prevent user enumeration. They match no
// password, resemble real credentials, and are deterministic per user name across nodes. Decoys is
// immutable and safe for concurrent use.
type Decoys struct {
	secret []byte              // key derivation secret
	scram  [2][]weightedParams // parameter distribution for each of ScramMechanisms
}

// CredentialParams holds the credential properties that a client can observe or measure.
type CredentialParams struct {
	Mechanism  Scram
	Iterations int
	// SaltBytes is the salt length. 0 denotes the format of Kafka's tools: a 130-bit number in base
	// 36.
	SaltBytes int
}

// weightedParams is a parameter set with the number of credentials that use it.
type weightedParams struct {
	CredentialParams
	count int
}

// maxParamSets limits decoys to the most common parameter sets.
const maxParamSets = 16

// defaultParams returns the parameters of credentials that Troupe creates.
func defaultParams(mechanism Scram) CredentialParams {
	return CredentialParams{Mechanism: mechanism, Iterations: MinIterations, SaltBytes: 24}
}

// Bit length and radix of the salts that Kafka's tools generate.
const (
	kafkaSaltBits = 130
	kafkaSaltBase = 36
)

// ParamsOf returns the observable parameters of c.
func ParamsOf(mechanism Scram, c Credential) CredentialParams {
	params := CredentialParams{Mechanism: mechanism, Iterations: c.Iterations, SaltBytes: len(c.Salt)}
	if isKafkaSalt(string(c.Salt)) {
		params.SaltBytes = 0
	}
	return params
}

// isKafkaSalt reports whether salt looks like one that Kafka's tools generate.
func isKafkaSalt(salt string) bool {
	n, ok := new(big.Int).SetString(salt, kafkaSaltBase)
	if !ok {
		return false
	}

	// A random number can have leading zero bits, so its length varies.
	hasPlausibleLength := n.BitLen() > kafkaSaltBits*3/4 && n.BitLen() <= kafkaSaltBits
	return hasPlausibleLength && n.Text(kafkaSaltBase) == salt
}

// NewDecoys returns decoys with the same parameter distribution as users, which yields the
// parameters of each credential. users may be nil.
func NewDecoys(secret []byte, users iter.Seq[CredentialParams]) *Decoys {
	d := &Decoys{secret: secret}
	counts := map[CredentialParams]int{}
	if users == nil {
		users = func(func(CredentialParams) bool) {}
	}
	for params := range users {
		counts[params]++
	}

	for at, mechanism := range ScramMechanisms {
		d.scram[at] = commonParams(counts, mechanism)
	}
	return d
}

// commonParams returns the most frequent parameter sets for a mechanism in deterministic order.
func commonParams(counts map[CredentialParams]int, mechanism Scram) (all []weightedParams) {
	for params, count := range counts {
		if params.Mechanism == mechanism {
			all = append(all, weightedParams{CredentialParams: params, count: count})
		}
	}

	slices.SortFunc(all, func(a, b weightedParams) int {
		return cmp.Or(b.count-a.count, a.Iterations-b.Iterations, a.SaltBytes-b.SaltBytes)
	})

	if len(all) == 0 {
		return []weightedParams{{CredentialParams: defaultParams(mechanism), count: 1}}
	}
	return slices.Clone(all[:min(len(all), maxParamSets)])
}

// Scram returns the decoy of a user for a mechanism.
func (d *Decoys) Scram(mechanism Scram, user string) Credential {
	distribution := d.scram[slices.Index(ScramMechanisms, mechanism)]
	return d.deriveCredential(d.pickParams(distribution, user), user)
}

// pickParams selects a user's parameters with probability proportional to their frequency. Weighted
// rendezvous hashing leaves most selections unchanged when the distribution changes.
func (d *Decoys) pickParams(from []weightedParams, user string) (params CredentialParams) {
	minScore := math.Inf(1)
	for _, candidate := range from {
		packed := uint64(candidate.Mechanism)<<56 | uint64(candidate.Iterations)<<24 | uint64(candidate.SaltBytes)
		label := binary.BigEndian.AppendUint64(nil, packed)
		random := binary.BigEndian.Uint64(d.deriveBytes("look"+string(label), user, 8))

		// A float64 holds 53 bits. Setting the lowest excludes zero, whose logarithm is infinite.
		uniformSample := float64(random>>11|1) / (1 << 53)
		score := -math.Log(uniformSample) / float64(candidate.count)
		if score < minScore {
			minScore = score
			params = candidate.CredentialParams
		}
	}
	return params
}

func (d *Decoys) deriveCredential(params CredentialParams, user string) Credential {
	mechanism := params.Mechanism
	c := Credential{
		Iterations: params.Iterations,
		StoredKey:  d.deriveBytes("key"+mechanism.String(), user, mechanism.Size()),
		ServerKey:  d.deriveBytes("server key"+mechanism.String(), user, mechanism.Size()),
	}

	if params.SaltBytes > 0 {
		c.Salt = d.deriveBytes("salt"+mechanism.String(), user, params.SaltBytes)
		return c
	}

	const saltBytes = (kafkaSaltBits + 7) / 8
	const excessBits = saltBytes*8 - kafkaSaltBits
	n := new(big.Int).SetBytes(d.deriveBytes("salt"+mechanism.String(), user, saltBytes))
	c.Salt = n.Rsh(n, excessBits).Append(nil, kafkaSaltBase)
	return c
}

// deriveBytes derives size pseudorandom bytes from the secret using HKDF.
func (d *Decoys) deriveBytes(purpose, user string, size int) []byte {
	b, err := hkdf.Key(sha256.New, d.secret, nil, purpose+"\x00"+user, size)
	if err != nil {
		return bytes.Repeat([]byte{1}, size) // size exceeds the HKDF limit; no real salt is that long
	}
	return b
}
