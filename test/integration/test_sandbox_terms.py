#!/usr/bin/env python3
"""The cases of test/e2b/sandbox_terms.py and domain_updates.py. Words on the command line choose among them."""
import pathlib
import sys

REPO = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(REPO / "test/e2b"), str(REPO / "packaging")]
import harness  # noqa: E402

if __name__ == "__main__":
    harness.enter()
    import domain_updates as updates
    import sandbox_terms as terms

    from cases import run_suite
    sys.exit(run_suite([terms.guests_of_one_sandbox_reach_each_other, terms.a_claim_only_narrows, terms.a_node_without_rules_keeps_its_warm_guest,
                        updates.nothing_passes_after_the_call, updates.an_earlier_confirmation_does_not_count,
                        updates.pauses_and_drains_keep_the_promise, updates.every_guest_of_the_set_is_confirmed,
                        updates.a_crash_before_the_connections_end, updates.the_proxy_follows_the_list,
                        updates.a_node_without_rules_confirms_no_list, updates.updates_stay_within_the_template,
                        updates.a_claim_stays_ready_without_its_key],
                       [terms.an_older_operator_is_noticed, terms.every_way_keeps_its_terms],
                       cluster_class=terms.TermsCluster))
