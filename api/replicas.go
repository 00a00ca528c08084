package api

import "github.com/ringkv/ringkv/api/internal/strictjson"

// MaxReplicas is the largest number of replicas of a partition.
const MaxReplicas = 9

// Replication is the body of PUT /v1/admin/replicas, and of its response.
type Replication struct {
	Replicas int `json:"replicas"` // of each partition, 1 to MaxReplicas
}

// DecodeReplication decodes the body of PUT /v1/admin/replicas. Errors: *InvalidError.
func DecodeReplication(body []byte) (Replication, error) {
	var r Replication
	d := newDecoder(body)
	err := d.request([]string{"replicas"}, func(string) (err error) {
		r.Replicas, err = integer[int](&d, 1, MaxReplicas)
		return err
	}, func(seen strictjson.Members) error { return d.require(seen, "replicas") })
	if err != nil {
		return Replication{}, err
	}
	return r, nil
}
