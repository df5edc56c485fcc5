# Usage: sweep.sh CGROUP_ROOT NAME
# Waits until the harness has ended, however it ended, and removes its control groups. The harness holds the other end of standard input.
trap '' INT TERM HUP
read -r _
try=0
while [ $try -lt 200 ]; do
	left=
	for group in "$1"/*/"$2"; do
		[ -d "$group" ] || continue
		left=yes
		for member in "$group"/*/; do
			# A frozen process cannot be killed, and a group with a process cannot be removed.
			[ -f "$member/freezer.state" ] && echo THAWED >"$member/freezer.state"
			rmdir "$member" 2>/dev/null
		done
		rmdir "$group" 2>/dev/null
	done
	[ -n "$left" ] || exit 0
	try=$((try + 1))
	sleep 0.05
done
exit 1
