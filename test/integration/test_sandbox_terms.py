#!/usr/bin/env python3
"""The cases of test/e2b/sandbox_terms.py. Words on the command line choose among them."""
import pathlib
import sys

REPO = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(REPO / "test/e2b"), str(REPO / "packaging")]
import harness  # noqa: E402

if __name__ == "__main__":
    harness.enter()
    import sandbox_terms as terms

    from cases import run_suite
    sys.exit(run_suite([terms.guests_of_one_sandbox_reach_each_other, terms.a_claim_only_narrows, terms.a_node_without_rules_keeps_its_warm_guest],
                       [terms.an_older_operator_refuses, terms.every_way_keeps_its_terms], cluster_class=terms.TermsCluster))
