# /// script
# dependencies = ["celery[redis]==5.6.2"]
# ///
"""celery 5.6: tasks, results, groups, chords"""
# Needs: the default entry celery-taskset-meta-

from celery_app import main

main()
