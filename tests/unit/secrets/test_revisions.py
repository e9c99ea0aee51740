# SPDX-License-Identifier: Apache-2.0
"""The choice between copies of the secret store, on the controller and on a host."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files import secret_store
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets.revisions import (
    Revision,
    is_strong_passphrase,
    select_newest_revision,
)
from hypothesis import given
from hypothesis import strategies as st


@st.composite
def draw_copies(draw):
    """Return a random tree of revisions by digest, and the digests that some hosts have."""
    tree = {"0": Revision("lab")}
    for number in range(1, draw(st.integers(1, 6))):
        parent = draw(st.sampled_from(sorted(tree)))
        tree[str(number)] = Revision("lab", ancestors=(*tree[parent].ancestors, parent))
    return tree, draw(st.dictionaries(st.sampled_from("abcd"), st.sampled_from(sorted(tree)), min_size=1))


@given(draw_copies(), st.sets(st.sampled_from("012345")))
def test_a_copy_is_chosen_exactly_if_it_opens_and_supersedes_all_others(case, locked):
    tree, digests = case
    present = set(digests.values())
    expected = [one for one in present - locked if present <= {one, *tree[one].ancestors}]
    opened = {one: tree[one] for one in present - locked}
    if expected:
        assert [select_newest_revision("lab", digests, opened)] == expected
    else:
        with pytest.raises(OperationError, match=r"No vault password opens|has diverged"):
            select_newest_revision("lab", digests, opened)


def test_store_of_another_cluster_is_rejected():
    with pytest.raises(OperationError, match="in here belongs to the cluster 'billing'"):
        select_newest_revision("lab", {"here": "0"}, {"0": Revision("billing")})


def test_abandoned_copy_needs_no_passphrase():
    assert select_newest_revision("lab", {"a": "lost", "b": "0"}, {"0": Revision("lab", abandoned=("lost",))}) == "0"


@given(st.dictionaries(st.sampled_from(["a", "tls/b.crt", "tls/b.der", "b.p12"]), st.binary()))
def test_any_content_survives_the_format(files):
    revision = Revision("lab", files, ("1",), ("2",))
    assert Revision.from_json(revision.to_json().encode()) == revision


@pytest.mark.parametrize(
    ("text", "is_strong"), [("0123456789abcdef" * 2, True), ("0123456789abcdef", False), ("ab" * 20, False)]
)
def test_passphrase_strength(text, is_strong):
    assert is_strong_passphrase(text.encode()) == is_strong


def test_host_replaces_only_an_earlier_revision_and_keeps_an_abandoned_one(tmp_path, monkeypatch):
    monkeypatch.setattr(secret_store, "DIRECTORY", str(tmp_path))

    def update(content, ancestors=(), abandoned=()):
        digests = {"ancestors": ancestors, "abandoned": abandoned}
        request = {name: [*map(secret_store.compute_digest, texts)] for name, texts in digests.items()}
        return secret_store.update_copy({"cluster": "lab", "content": content, **request})

    assert (update("first"), update("first"), update("second", ["first"])) == (True, False, True)
    for stale in (("first",), ("other", ["first"]), ("",)):
        with pytest.raises(OperationError, match="Another run may have changed it"):
            update(*stale)
    assert update("rebuilt", abandoned=["second"])
    assert sorted(path.read_text() for path in tmp_path.iterdir()) == ["rebuilt", "second"]
