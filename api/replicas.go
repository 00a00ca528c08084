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
	var n int64
	d := strictjson.New(body)
	_, err := d.Object([]string{"replicas"}, func(int) (err error) {
		n, err = d.Int(1, MaxReplicas)
		return err
	})
	if err == nil {
		err = d.End()
	}
	if err == nil && n == 0 {
		err = d.ErrorAt("is missing", "replicas")
	}
	if err != nil {
		return Replication{}, requestError(err)
	}
	return Replication{Replicas: int(n)}, nil
}
