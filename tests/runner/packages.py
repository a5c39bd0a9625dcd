"""Installs the Debian packages of the suites, into the container tree of `tests/system`."""

import io
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .execution import Commands, Job
from .table import Refused, Suite

#: Seconds for the installation of all packages.
TIMEOUT = 3600


def missing(suites: list[Suite]) -> list[str]:
    """The packages of these suites that are not installed. Empty on a system without dpkg."""
    wanted = {package for suite in suites for package in suite.packages}
    if not wanted or not shutil.which("dpkg-query"):
        return []
    query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Package},${Provides}\n"]
    ran = subprocess.run(query, capture_output=True, text=True)
    if ran.returncode != 0:
        raise Refused(f"dpkg-query has failed: {ran.stderr.strip()}")
    lines = ran.stdout.splitlines()
    installed = [line.removeprefix("installed ") for line in lines if line.startswith("installed ")]
    # The `nodejs` of its makers provides `npm`, and conflicts with Debian's.
    names = {name.strip().partition(" ")[0] for line in installed for name in line.split(",")}
    return sorted(wanted - names)


def installer(root: Path, suites: list[Suite]) -> list[str]:
    """The command that installs the missing packages. Empty if there is nothing to run.

    Outside of the container tree, this starts the runner again inside of it. If that is
    impossible, it prints the command for this host, and the tests report what they lack.
    """
    packages = missing(suites)
    if not packages:
        return []
    command = ["apt-get", "install", "-qyf", "--no-install-recommends", *packages]
    if "CLUSTER_SYSTEM" in os.environ:
        # With a terminal of its own, dpkg would leave the process group that a stop ends.
        command += ["-o", "Dpkg::Use-Pty=0"]
        # The last run may have been stopped during an installation.
        return ["sh", "-c", 'dpkg --configure -a; apt-get update -q && exec "$@"', "sh", *command]
    system = str(root / "tests/system")
    if os.geteuid() == 0 and subprocess.run([system, "true"]).returncode == 0:
        os.execv(system, [system, str(root / "tests/run"), *sys.argv[1:]])
    print("Installing packages needs root and overlays in target. For this host, run:")
    print(" ".join(command), flush=True)
    return []


class Installation:
    """Runs an installer in the background, because the compiler needs none of the packages."""

    def __init__(self, root: Path, words: list[str], commands: Commands) -> None:
        self._output = io.BytesIO()
        job = Job(root, os.environ | {"DEBIAN_FRONTEND": "noninteractive"}, self._output)
        self._has_passed = ThreadPoolExecutor().submit(
            lambda: not words or commands.run(words, job, TIMEOUT)
        )
        if not shutil.which("cc"):
            self.wait()

    def wait(self) -> None:
        """Returns when the packages are installed."""
        if not self._has_passed.result():
            output = self._output.getvalue().decode(errors="replace")
            raise Refused(f"apt-get has failed:\n{output}")
