"""The results of the client compare as the manual says."""

from tocsin import Receipt, UpdateReceipt


def test_receipts_are_unequal_exactly_if_their_positions_differ():
    same = [Receipt("t", 1, 2), UpdateReceipt("t", 1, 2), UpdateReceipt("t", 1, 2, warnings=("odd",))]
    other = [Receipt("t", 1, 3), UpdateReceipt("t", 1, 3)]
    assert {(left == right, left != right) for left in same for right in same} == {(True, False)}
    assert {(left == right, left != right) for left in same for right in other} == {(False, True)}
