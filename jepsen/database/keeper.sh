# Runs a server until standard input is closed, which also happens if the parent process dies. Then it stops the server and
# removes its directory. If the server exits while the file restart exists, it is started again.
# usage: keeper.sh DIRECTORY PROGRAM [ARGUMENT...]
dir=$1
shift
exec 3<&0 >>"$dir/log" 2>&1
"$@" </dev/null 3<&- &
echo $! >"$dir/pid"
{
	read -r _ <&3
	# SIGQUIT is PostgreSQL's immediate shutdown. A server that is paused or hangs is killed.
	[ -e "$dir/ended" ] || kill -QUIT "$(cat "$dir/pid")"
	for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
		[ -e "$dir/ended" ] && exit
		sleep 0.1
	done
	kill -KILL "$(cat "$dir/pid")"
} &
while wait "$(cat "$dir/pid")"; status=$?; [ -e "$dir/restart" ]; do
	rm "$dir/restart"
	sleep 0.3 # PostgreSQL does not start while a killed backend still has its shared memory
	"$@" </dev/null 3<&- &
	echo $! >"$dir/pid"
done
echo $status >"$dir/ended"
wait
rm -rf "$dir"
