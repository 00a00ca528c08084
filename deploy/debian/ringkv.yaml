# Settings of this node. After a change: systemctl restart ringkv
#
# Every flag of "ringkv serve" is a key here: ringkv serve --help, and
# https://github.com/ringkv/ringkv/blob/main/docs/configuration.md
#
# As it stands, the node is a cluster of its own that only this machine reaches. For several machines, set the addresses,
# join and expect before the first start: they decide which cluster a node with an empty data directory belongs to.

data-dir: /var/lib/ringkv

# The name of the node, unique in the cluster. Default: the name in the data directory, else the host name.
#name: n1

# The addresses of this machine for clients, for other nodes, and for gossip (TCP and UDP).
#http: 10.0.0.1:8080
#peer: 10.0.0.1:7947
#gossip: 10.0.0.1:7946

# The address for Redis clients. Without it that port is closed.
#redis: 10.0.0.1:6379

# Three new nodes form one cluster: the same two lines on all of them.
#join: ["10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"]
#expect: 3

# To add a node to a running cluster, set join to the gossip address of any member, and leave expect out.

# Replicas of a partition go to different zones.
#zone: rack-1

# Further host names for the HTTPS certificate, for example of a load balancer.
#tls-name: ["db.example.com"]

# The node gets the cluster's secret from /etc/ringkv/cluster.secret, which must be the same on all nodes. On a private network
# these two lines turn TLS and tokens off, on all nodes:
#secret-file: ""
#insecure: true
# Such a node refuses requests for host names other than its own and these:
#allow-host: ["db.example.com"]
