"""The Python that a release ran on, so that a test of an upgrade also changes Python, Spark and the libraries."""

import shutil
import subprocess
import sys
from functools import cache

from benchmarks.support.releases import RELEASED_COMMITS, ROOT
from tests.support.environments import Environment
from tocsin.schemas.errors import TocsinError

LAST_ON_OLD_PYTHON = "1f5c5dc1"
OLD_PYTHON = "3.11"
OLDEST_PATCH = 5
"""The packages of the lock need it."""

FOLDER = ROOT / "build" / "releases"


def find_interpreter(commit):
    commits = list(RELEASED_COMMITS)
    return _install_old_packages() if commits.index(commit) <= commits.index(LAST_ON_OLD_PYTHON) else sys.executable


@cache
def _install_old_packages():
    environment = Environment(FOLDER / "venv")
    if not environment.python.exists():
        environment.create(_find_old_python())
    lock = environment.folder / "requirements.lock"
    lock.write_bytes(subprocess.check_output(["git", "show", f"{LAST_ON_OLD_PYTHON}:requirements.lock"], cwd=ROOT))
    environment.install("--requirements", lock)
    # Early releases read their version from the metadata of an installation.
    metadata = environment.folder / "lib" / f"python{OLD_PYTHON}" / "site-packages" / "tocsin-0.dist-info"
    metadata.mkdir(exist_ok=True)
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: tocsin\nVersion: 0\n")
    return str(environment.python)


def _find_old_python():
    """Run the interpreter, because a name on ``PATH`` may be a shim with none behind it."""
    name = f"python{OLD_PYTHON}"
    check = [name, "-c", f"import sys; assert sys.version_info.micro >= {OLDEST_PATCH}"]
    if shutil.which(name) and subprocess.run(check, capture_output=True, check=False).returncode == 0:
        return name
    if shutil.which("micromamba") is None:
        raise TocsinError(f"PATH has no {name} from patch {OLDEST_PATCH} on; install one, or install micromamba")
    channel = ("--override-channels", "--channel", "conda-forge")
    subprocess.run(
        ["micromamba", "create", "-yq", "--prefix", FOLDER / name, *channel, f"python={OLD_PYTHON}"], check=True
    )
    return FOLDER / name / "bin" / "python"
