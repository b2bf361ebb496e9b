"""describe-host.py ADDRESS BACKUP_DIRECTORY PORT...: prints what the checks need to know of this host, as JSON. It changes nothing."""
import grp
import json
import os
import pwd
import socket
import subprocess
import sys

address, directory, *ports = sys.argv[1:]


def output(*command):
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def listens(port):
    try:
        socket.create_connection((address, port), timeout=5).close()
        return True
    except OSError:
        return False


users = pwd.getpwall()
try:
    postgres = [pwd.getpwnam("postgres").pw_uid]
except KeyError:
    postgres = []
states = output("dpkg-query", "-W", "-f", "${db:Status-Status} ", "matriarch", "matriarch-without-node").split()
print(json.dumps({
    "architecture": output("dpkg", "--print-architecture").strip(),
    "has_package": "installed" in states,
    "has_router": os.path.exists("/etc/matriarch/router.yml"),
    "listening": [port for port in map(int, ports) if listens(port)],
    "postgres_uids": postgres,
    "uids": [user.pw_uid for user in users],
    "gids": [group.gr_gid for group in grp.getgrall()],
    "backup_owners": [os.stat(directory).st_uid] if os.path.isdir(directory) else [],
}))
