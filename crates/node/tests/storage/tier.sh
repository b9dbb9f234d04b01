# A tier in the directory "cold" beside this script. A file "kill-STEP" there holds the id of the
# node, which dies when a bundle reaches that step.
set -e
cd "$(dirname "$0")/cold"
name=$2
step() {
  if [ "${name%%-*}" = bundle ] && [ -e "../kill-$1" ]; then
    node=$(cat "../kill-$1")
    rm "../kill-$1"
    kill -9 "$node"
    exit 1
  fi
}
step "before-$1"
case $1 in
  put) [ ! -e ../full ] || exit 28; cat > .$$; mv .$$ "$name" ;;
  get) cat "$name" ;;
  list) ls ;;
  delete) rm -f "$name" ;;
esac
step "after-$1"
