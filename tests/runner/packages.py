"""Installs the Debian packages of the suites, into the container tree of `tests/system`."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from .table import Refused, Suite


def missing(suites: list[Suite]) -> list[str]:
    """The packages of these suites that are not installed. Empty on a system without dpkg."""
    wanted = {package for suite in suites for package in suite.packages}
    if not wanted or not shutil.which("dpkg-query"):
        return []
    query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Package},${Provides}\n"]
    lines = subprocess.run(query, capture_output=True, text=True, check=True).stdout.splitlines()
    installed = [line.removeprefix("installed ") for line in lines if line.startswith("installed ")]
    # The `nodejs` of its makers provides `npm`, and conflicts with Debian's.
    names = {name.strip().partition(" ")[0] for line in installed for name in line.split(",")}
    return sorted(wanted - names)


class Installation:
    """Runs apt-get in the background, because the compiler needs none of the packages.

    Outside of the container tree, the constructor starts the runner again inside of it. If that is
    impossible, it prints the command for this host, and the tests report what they lack.
    """

    def __init__(self, root: Path, suites: list[Suite]) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        packages = missing(suites)
        if not packages:
            return
        command = ["apt-get", "install", "-qyf", "--no-install-recommends", *packages]
        if "CLUSTER_SYSTEM" not in os.environ:
            system = str(root / "tests/system")
            if os.geteuid() == 0 and subprocess.run([system, "true"]).returncode == 0:
                os.execv(system, [system, str(root / "tests/run"), *sys.argv[1:]])
            print("Installing packages needs root and overlays in target. For this host, run:")
            print(" ".join(command), flush=True)
            return
        self._output = tempfile.TemporaryFile()
        self._process = subprocess.Popen(
            # The last run may have been stopped during an installation.
            ["sh", "-c", 'dpkg --configure -a; apt-get update -q && exec "$@"', "sh", *command],
            env=os.environ | {"DEBIAN_FRONTEND": "noninteractive"},
            stdin=subprocess.DEVNULL,
            stdout=self._output,
            stderr=subprocess.STDOUT,
        )
        if not shutil.which("cc"):
            self.wait()

    def wait(self) -> None:
        """Returns when the packages are installed."""
        if self._process is not None and self._process.wait() != 0:
            self._output.seek(0)
            raise Refused(f"apt-get has failed:\n{self._output.read().decode(errors='replace')}")
