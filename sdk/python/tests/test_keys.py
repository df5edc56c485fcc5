import json
import pickle
from pathlib import Path

import pytest

import weir
from weir._api import _fields
from weir._keys import parse_predecessors
from weir._placements import pair_hash

ROOT = Path(__file__).parents[3]


def test_keys_have_the_shards_of_the_go_package():
    for vector in json.loads((ROOT / "shards/testdata/hash_vectors.json").read_text()):
        assert weir.shard_of(vector["key"], vector["count"]) == vector["shard"]
        assert f"{weir.key_hash(vector['key']):016x}" == vector["hash"]


def test_overlaps_agree_with_the_keys():
    sets = [weir.Keys(number, count) for count in range(1, 9) for number in range(count)]
    for a in sets:
        for b in sets:
            assert a.overlaps(b) == any(n % a.count == a.number and n % b.count == b.number for n in range(56))


def test_predecessors_are_expanded():
    assert [str(keys) for keys in parse_predecessors("1/2 */8", weir.Keys(1, 4))] == ["1/2", "1/8", "5/8"]


def test_pair_hash():
    assert pair_hash(2**64 - 1, 2**63 - 1) == 0x9D5AB18A409F689A


def test_error_details_survive_truncation():
    message = b"\x08\x96\x01\x1a\x03abc\x12\x01x\x1a\x00"
    assert list(_fields(message, 3)) == [b"abc", b""]
    for size in range(len(message)):
        assert all(b"abc".startswith(value) for value in _fields(message[:size], 3))


def test_errors_can_cross_processes():
    assert str(pickle.loads(pickle.dumps(weir.WeirError("A", "b")))) == "A: b"


def test_the_version_is_that_of_the_release():
    assert weir.__version__ == (ROOT / "internal/base/version/VERSION").read_text().strip().replace("-dev", ".dev0")


@pytest.mark.parametrize("settings", [{"lease": 60}, {"count": -1}, {"servers": "a:1"}, {"max_write": 9}])
def test_invalid_settings_are_named(settings):
    with pytest.raises(ValueError, match=next(iter(settings))):
        weir.Config("g", **settings)
