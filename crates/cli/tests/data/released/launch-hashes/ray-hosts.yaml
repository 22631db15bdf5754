# A Ray cluster file with a fixed list of hosts, and with the default start commands.
cluster_name: rack
provider: {type: local, head_ip: head.example, worker_ips: [worker-1.example, worker-2.example]}
auth: {ssh_user: ubuntu}
setup_commands: [pip install ray]
