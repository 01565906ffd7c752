#!/usr/bin/env bash
# Prints the URL of the Debian mirror that apt is configured with.
set -euo pipefail

# shellcheck source=/dev/null
installed=$(. /etc/os-release && echo "$VERSION_CODENAME")
mirror=$(apt-get indextargets --format '$(CREATED_BY) $(RELEASE) $(COMPONENT) $(REPO_URI)' |
  sed -n "s/^Packages $installed main //p")
[ -n "$mirror" ] || { echo "apt knows no mirror of Debian $installed" >&2 && exit 1; }
echo "$mirror"
